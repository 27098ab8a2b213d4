// A host with three groups of one replica each, in this process, with real ports and disks.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ReplicaHost } from '../../../../ops/machine/host/replica-host.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { InvariantError } from '../../../../server/base/assert.ts'
import { COPY_FILE } from '../../../../server/http/tokens/accepted-tokens.ts'
import { isLocked } from '../../../../server/node/identity-lock.ts'
import { PlannedRestart } from '../../../../server/process/planned-restart.ts'
import { NodeRun } from '../../../../server/runtime/node-run.ts'
import { PEER_TOKEN, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { InProcessNode } from '../../../support/cluster/in-process-node.ts'
import { nodeFlags, nodesOf, writeCredentials } from '../../../support/cluster/topology.ts'

const test = suite('a host')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-host-'))
const [messages, readers, fatal] = [[], [], []]
const run = new NodeRun({
  log() {},
  onFatal: error => fatal.push(error),
  onReload: read => readers.push(read),
})
const host = new ReplicaHost(run, message => messages.push(message))
/** By gid. */
let nodes = []
let master = null

function plan(gids, more = {}) {
  const replicas = gids.map(gid => ({ gid, flags: nodes[gid].flags, peers: [nodes[gid].url] }))
  host.obey({ sequence: messages.length, plan: { replicas }, ...more })
}
const keeperOf = gid => host.slots.get(gid).keeper
const ready = gid => until(`group ${gid} is ready`, () => keeperOf(gid).status()?.isReady === true)
const runOf = gid => [keeperOf(gid).node.startId, keeperOf(gid).status().ballot]
const failures = () => messages.filter(({ type }) => type === 'failure')
const call = (gid, path, init = {}, token = TOKEN) =>
  fetch(nodes[gid].url + path, {
    headers: {
      authorization: `Bearer ${token}`,
      connection: 'close',
      'content-type': 'application/json',
    },
    ...init,
  })
const crashesOf = async gid =>
  Number(/^shardglass_recent_crashes (\d+)/m.exec(await (await call(gid, '/metrics')).text())[1])

test.before(async () => {
  process.env.SHARDGLASS_LOG_LEVEL = 'error'
  const ports = await freePorts(4)
  const common = writeCredentials(folder, { name: 'test', token: TOKEN, peerToken: PEER_TOKEN })
  nodes = nodesOf([1, 1, 1, 1]).map((id, at) => {
    const listen = `127.0.0.1:${ports[at]}`
    return { ...id, port: ports[at], listen, url: `http://${listen}`, data: join(folder, id.name) }
  })
  for (const node of nodes) node.flags = [...nodeFlags(node, nodes), ...common, '--data', node.data]
  master = new InProcessNode(nodes[0])
})
test.before.each(async () => {
  plan([1, 2, 3])
  await Promise.all([1, 2, 3].map(ready))
  messages.length = 0
})
test.after.each(() => assert.equal(fatal, []))
test.after(async () => {
  await host.stop()
  await run.abort()
  master.signal('SIGKILL')
  await master.gone()
  rmSync(folder, { recursive: true })
})

test('a failed assertion, in a step or a status, restarts and counts only its replica', async () => {
  const neighbours = [runOf(1), runOf(3)]
  for (const [at, method] of ['step', 'status'].entries()) {
    const { node } = keeperOf(2)
    node.driver.options.replica[method] = () => {
      throw new InvariantError('planted')
    }
    // The failure comes from whichever timer calls the replica first.
    await until('it has failed', () => failures().length > at)
    await until('it runs again', () => keeperOf(2).node !== null)
  }
  assert.equal(failures(), Array(2).fill({ type: 'failure', gid: 2, obstacle: null }))
  assert.equal([runOf(1), runOf(3)], neighbours)
  assert.equal(await Promise.all([1, 2, 3].map(crashesOf)), [0, 2, 0])
})

test('a restart on purpose is reported as no failure', async () => {
  const before = failures().length
  keeperOf(2).run.onFatal(new PlannedRestart('a recovery'))
  await until('it runs again', () => keeperOf(2).node !== null)
  assert.equal(
    messages.filter(({ type }) => type === 'restart'),
    [{ type: 'restart', gid: 2 }],
  )
  assert.is(failures().length, before)
})

test('a replica that leaves the plan is reported until it has unlocked its directory', async () => {
  plan([2, 3])
  const listed = () => messages.at(-1).replicas.map(({ gid }) => gid)
  assert.ok(listed().includes(1))
  await until('it is gone', () => !listed().includes(1))
  assert.not(await isLocked(nodes[1].data))
  const squatter = createServer().listen(nodes[1].port, '127.0.0.1')
  plan([1, 2, 3])
  await until('a failure', () => failures().length > 0)
  assert.equal(failures()[0], { type: 'failure', gid: 1, obstacle: 'port' })
  squatter.close()
  await until('it runs again', () => keeperOf(1).node !== null)
  assert.is(await crashesOf(1), 0)
})

test('only a replica with new flags restarts, and SIGHUP retries one that refuses to', async () => {
  const neighbours = [runOf(1), runOf(2)]
  const copy = join(nodes[3].data, COPY_FILE)
  writeFileSync(copy, '{')
  nodes[3].flags = [...nodes[3].flags, '--trace-slow-ms', '500']
  plan([1, 2, 3], { restartsOutdated: true })
  await until('a refusal', () => keeperOf(3).state === 'failed' && keeperOf(3).timer !== undefined)
  rmSync(copy)
  for (const read of readers) read()
  assert.ok(keeperOf(3).hasRun)
  await ready(3)
  assert.equal([runOf(1), runOf(2)], neighbours)
})

test('a new token reaches the directory of each replica, also of one that was stopped', async () => {
  plan([2, 3])
  await until('it is gone', () => !host.slots.has(1))
  let token = null
  await until('a token', async () => {
    const body = JSON.stringify({ name: `shop${messages.push(null)}`, role: 'reader' })
    const created = await (await call(0, '/v1/tokens', { method: 'POST', body })).json()
    token = created.token
    return ['2/0', '3/0'].every(name => created.confirmed?.some(one => one.startsWith(name)))
  })
  plan([1, 2, 3])
  await ready(1)
  for (const gid of [1, 2, 3]) {
    assert.is((await call(gid, '/v1/status', {}, token)).status, 200)
    assert.match(readFileSync(join(nodes[gid].data, COPY_FILE), 'utf8'), '"shop')
  }
})

test.run()
