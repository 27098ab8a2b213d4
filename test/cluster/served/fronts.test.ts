// The fronts of served machines, from the first keyspace token to the last.

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, renameSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { suite } from 'uvu'
import type { Listener } from '../../../server/shardmaster/fleet/ports.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import { until } from '../../support/until.ts'

const test = suite('the fronts of served machines')
const ALIAS = 'events.kv.test'
const KEY = { key: btoa('key') }
let cluster: ServedCluster
let access: { endpoints: string[]; password: string; command: string }

prepare(test, async () => {
  const flags = ['--aliases', `${ALIAS},kv.test`, '--etcd-version', '3.6.5']
  cluster = await ServedCluster.start({ flags })
})
test.after(() => cluster?.stop())

let hasFailed = false
function step(name: string, work: () => Promise<void>): void {
  test(name, async () => {
    assert.ok(!hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      console.log(cluster.report())
      throw error
    })
  })
}

const fronts = (...numbers: readonly number[]) => numbers.map(one => cluster.url(one, 'front'))
const call = (number: number, path: string, json = {}, name?: string) =>
  cluster.etcd({ ...access, endpoints: fronts(number) }, path, json, name)
const soon = (what: string, holds: () => Promise<unknown>) =>
  until(what, () => holds().then(Boolean, () => false), PATIENCE_MS)
const rollout = (number: number) => cluster.request(cluster.url(number, 'agent'), '/readyz/rollout')
const health = async () => `${(await runShardctl([...cluster.access, 'health'])).out}`

function frontPids(number: number): readonly number[] {
  return cluster.children(number).filter(pid => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('start-front')
    } catch {
      return false
    }
  })
}

async function untilMembers(asked: number, ...numbers: readonly number[]): Promise<void> {
  await soon(`the members are ${numbers}`, async () => {
    const { members } = await call(asked, 'cluster/member/list')
    return `${members.flatMap(one => one.clientURLs).sort()}` === `${fronts(...numbers)}`
  })
}

/** Stands for another program. Resolves to the function that frees the port. */
async function occupy(number: number, listener: Listener): Promise<() => void> {
  const { hostname: host, port } = new URL(cluster.url(number, listener))
  const server = createServer(socket => socket.destroy()).unref()
  // The processes of a killed agent hold their ports a moment longer.
  await soon('the port is free', () => once(server.listen({ host, port }), 'listening'))
  return () => void server.close()
}

step(
  'a keyspace starts none, and its first credentials work at once on every machine',
  async () => {
    for (const name of ['shop', 'events']) await cluster.shardctl('keyspace', 'create', name)
    assert.doesNotMatch(await cluster.shardctl('machine', 'list'), /front/)
    assert.deepEqual([1, 2, 3].flatMap(frontPids), [])
    access = await cluster.credentials('shop', 'events')
    assert.deepEqual(access.endpoints, fronts(1, 2, 3))
    assert.ok(access.command.includes(`${fronts(1, 2, 3)} --cacert ${cluster.admin}/ca.crt`))
    for (const number of [1, 2, 3])
      assert.equal((await call(number, 'kv/put', KEY)).header.revision, `${number + 1}`)
    await untilMembers(1, 1, 2, 3)
  },
)

step('an alias selects another keyspace of the token', async () => {
  assert.equal((await call(2, 'kv/range', KEY, ALIAS)).header.revision, '1')
  await assert.rejects(call(2, 'kv/range', KEY, 'other.kv.test'), /altnames/)
})

step('a token is refused at the name of a keyspace that it does not reach', async () => {
  const other = await cluster.credentials('shop', '--user', 'narrow')
  const range = (name: string) => cluster.etcd(other, 'kv/range', KEY, name)
  await assert.rejects(range(ALIAS), /403 .*first label/)
  assert.equal((await range('kv.test')).count, '1')
  await cluster.shardctl('token', 'revoke', 'narrow')
})

step('they report the version of etcd that serve was given', async () => {
  assert.equal((await call(1, 'maintenance/status')).version, '3.6.5')
})

step('a killed front is restarted, and counted', async () => {
  process.kill(frontPids(1)[0], 'SIGKILL')
  await cluster.untilFleet('the restart', ({ machines }) =>
    machines.some(({ last }) => last?.front?.isServing && last.front.uncleanExits === 1),
  )
  assert.equal((await call(1, 'kv/range', KEY)).count, '1')
})

step('a frozen front is named, and serves again once it thaws', async () => {
  const [pid] = frontPids(2)
  process.kill(pid, 'SIGSTOP')
  try {
    await soon('the list names it', async () =>
      (await cluster.shardctl('machine', 'list')).includes('front (not responding)'),
    )
    assert.ok((await health()).includes(`The front of machine ${cluster.host(2)} does not respond`))
  } finally {
    if (frontPids(2).includes(pid)) process.kill(pid, 'SIGCONT')
  }
  await soon('it serves', async () => !/front \(/.test(await cluster.shardctl('machine', 'list')))
})

step('a running front shows a new certificate', async () => {
  const pids = frontPids(2)
  const file = join(cluster.home(2), 'tls/node.crt')
  const before = new X509Certificate(readFileSync(file)).fingerprint256
  rmSync(file)
  // A changed secret file makes the agent check its certificate, as it does every hour.
  renameSync(cluster.secretFile, `${cluster.secretFile}.aside`)
  renameSync(`${cluster.secretFile}.aside`, cluster.secretFile)
  await soon('the new certificate', async () => {
    const { hostname: host, port } = new URL(cluster.url(2, 'front'))
    const socket = connect({ host, port: Number(port), ca: cluster.ca })
    await once(socket, 'secureConnect')
    const { fingerprint256 } = socket.getPeerCertificate()
    socket.destroy()
    return fingerprint256 !== before
  })
  assert.deepEqual(frontPids(2), pids)
})

step('a taken port is named, and holds up only a rollout', async () => {
  assert.equal(await cluster.shutDown(3), 0)
  const free = await occupy(3, 'front')
  cluster.start(3)
  await cluster.fullStrength()
  const finding = `The front of machine ${cluster.host(3)} cannot start: another program has its port`
  await soon('the finding', async () => (await health()).includes(finding))
  assert.match(await cluster.shardctl('machine', 'list'), /front \(port taken\)/)
  await soon('only the front is missing', async () => {
    return JSON.parse((await rollout(3)).body).detail === 'the front has not started'
  })
  free()
  cluster.agent(3).signal('SIGHUP')
  await soon('the machine is ready', async () => (await rollout(3)).status === 200)
  assert.equal((await call(3, 'kv/range', KEY)).count, '1')
})

step('after a power cut they serve without any shardmaster', async () => {
  await Promise.all([1, 2, 3].map(number => cluster.kill(number)))
  const frees = await Promise.all([1, 2, 3].map(number => occupy(number, 0)))
  await cluster.startAll()
  for (const number of [1, 2, 3]) await soon('a write', () => call(number, 'kv/put', KEY))
  await untilMembers(2, 1, 2, 3)
  for (const free of frees) free()
  for (const number of [1, 2, 3]) cluster.agent(number).signal('SIGHUP')
  await cluster.fullStrength()
})

step('the members follow a move, a new machine and its retirement', async () => {
  await cluster.shutDown(3)
  renameSync(cluster.home(3), cluster.home(4))
  cluster.start(4, ['--moved-from', cluster.host(3)])
  await untilMembers(1, 1, 2, 4)
  await soon('a write at the new address', () => call(4, 'kv/put', KEY))
  cluster.start(5)
  await untilMembers(5, 1, 2, 4, 5)
  await cluster.shardctl('machine', 'decommission', cluster.host(5), '--yes', '--wait')
  await untilMembers(1, 1, 2, 4)
  await soon('its front has stopped', async () => frontPids(5).length === 0)
})

step('they confirm the last revocation and stop, and no later change waits for them', async () => {
  const { confirmed } = JSON.parse(await cluster.shardctl('--json', 'token', 'revoke', 'shop'))
  for (const url of fronts(1, 2, 4)) assert.ok(confirmed.includes(`front ${url}`), `${confirmed}`)
  await soon('the fronts have stopped', async () => [1, 2, 4].flatMap(frontPids).length === 0)
  const { unconfirmed } = await cluster.shardmasters.tokens.create({ name: 'app', role: 'reader' })
  assert.deepEqual(
    unconfirmed.filter(name => name.startsWith('front')),
    [],
  )
})

test.run()
