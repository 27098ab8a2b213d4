// A real node in the middle of a copy: what it answers, and how it ends.

import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeViews } from '../../../../ops/cluster-state/cluster-view.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { learnerLines } from '../../../../ops/shardctl/members/table.ts'
import { COPY_PIECE_BYTES } from '../../../../server/base/limits.ts'
import type { LmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { PEER_TOKEN, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { prepare } from '../../../support/prepare.ts'
import { largeStore, TestDonor } from '../../../support/storage/test-donor.ts'

const test = suite('a node that copies a store')
const folder = fs.mkdtempSync(join(tmpdir(), 'shardglass-anteroom-'))
const storeDir = join(folder, 'data/store')
const headers = { authorization: `Bearer ${TOKEN}`, connection: 'close' }
const SMALL = { unfit: 'it is small', isLarge: false, isLeader: true }
let store: LmdbStore
let leader: TestDonor
let url = ''
let node: ReturnType<typeof start>

function start() {
  const script = join(import.meta.dirname, '../../../../ops/start-shardkv.ts')
  const flags = [
    ...['--cluster', 'test', '--gid', '1', '--join', leader.url, '--traces', 'off'],
    ...['--listen', new URL(url).host, '--data', join(folder, 'data')],
    ...['--tokens-file', join(folder, 'tokens'), '--peer-token-file', join(folder, 'peer')],
  ]
  const env = { ...process.env, SHARDGLASS_SUPERVISOR: String(process.pid) }
  const child = spawn(process.execPath, ['--import', 'tsx', script, ...flags], { env })
  const started = { child, output: '', ended: once(child, 'close') }
  child.stdout.on('data', chunk => {
    started.output += chunk
  })
  return started
}

/** The leader gives three pieces, and then keeps it waiting: the last of them is told of with the next. */
prepare(test, async () => {
  const hash = createHash('sha256').update(TOKEN).digest('hex')
  const tokens = JSON.stringify([{ name: 'test', role: 'admin', hash }])
  fs.writeFileSync(join(folder, 'tokens'), tokens, { mode: 0o600 })
  fs.writeFileSync(join(folder, 'peer'), PEER_TOKEN, { mode: 0o600 })
  store = await largeStore(join(folder, 'leader'))
  leader = await TestDonor.start(store)
  url = `http://127.0.0.1:${(await freePorts(1))[0]}`
  leader.other = () => ({ config: 1, groups: { 0: [`${leader.url}/m`], 1: [leader.url, url] } })
  let isWaiting = false
  leader.tamper = (answer, { at = 0 }) => {
    isWaiting ||= at >= 3 * COPY_PIECE_BYTES
    return isWaiting ? new Promise(() => undefined) : answer
  }
  node = start()
  await until('it waits for a piece', () => {
    if (node.child.exitCode !== null) throw new Error(node.output)
    return isWaiting
  })
})
test.after(async () => {
  node?.child.kill('SIGKILL')
  await node?.ended
  await leader?.stop()
  await store?.close()
  fs.rmSync(folder, { recursive: true })
})

test('a copying node is live but not ready, and visible to shardctl, the dashboard and Prometheus', async () => {
  const statusOf = async (path: string) => (await fetch(url + path, { headers })).status
  assert.equal([await statusOf('/healthz'), await statusOf('/readyz')], [200, 503])
  const views = await nodeViews([url], TOKEN)
  assert.match(learnerLines(views).join(), /learner: 2 of about \d\d MB copied/)
  assert.is(views[0]?.status?.role, 'stranger')
  const metrics = await (await fetch(`${url}/metrics`, { headers })).text()
  assert.match(metrics, 'shardglass_build_info')
  assert.match(metrics, /^shardglass_rules_newest [1-9]/m)
  assert.is((await nodeViews([url], 'another token'))[0]?.error, 'http-401')
})

test('no key is said to be missing, and no write is left in doubt', async () => {
  for (const method of ['GET', 'PUT', 'POST', 'DELETE']) {
    const answer = await fetch(`${url}/v1/kv/a/key?if=1`, { method, headers })
    const { type, outcome = 'not_applied' } = (await answer.json()) as Record<string, unknown>
    assert.equal([answer.status, type, outcome], [503, 'urn:shardglass:not-ready', 'not_applied'])
  }
})

test('a copying node stops on request, and its next start drops the partial copy', async () => {
  node.child.kill('SIGTERM')
  await until('it has ended', () => node.child.exitCode !== null)
  assert.equal([node.child.exitCode, fs.readdirSync(storeDir)], [0, ['copy.part']])
  leader.tamper = () => ({ status: 200, body: JSON.stringify(SMALL) })
  node = start()
  await until('it serves', () => node.output.includes('serving'))
  assert.equal(fs.readdirSync(storeDir).sort(), ['data.mdb', 'lock.mdb'])
})

test.run()
