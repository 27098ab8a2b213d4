// What a follower fetches after an absence, in bytes, with real disks and sockets.

import fs from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'
import { makeLeader } from '../../../support/cluster/make-leader.ts'
import { GENEROUS_MS } from '../../../support/cluster/replaced.ts'
import { Writers } from '../../../support/cluster/writers.ts'
import { prepare } from '../../../support/prepare.ts'
import { sized } from '../../../support/size.ts'

const test = suite('a follower after an absence')
const headers = { authorization: `Bearer ${TOKEN}`, connection: 'close' }
const SMALL = { name: 'small keys', count: sized(24_000, 200_000), bytes: 100, lanes: 200 }
const LARGE = { name: '16 kB values', count: sized(2_000, 10_000), bytes: 16_000, lanes: 50 }
const DONORS = ['kv1-0', 'kv1-1']
const ABSENT = 'kv1-2'
let cluster: TestCluster
let clerk: ReturnType<TestCluster['clerk']>

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3], shardmasters: 1 })
  clerk = cluster.clerk(GENEROUS_MS)
})
test.after(() => cluster?.stop())

async function metric(node: string, name: string, label = ''): Promise<number> {
  const text = await (await fetch(`${cluster.node(node).url}/metrics`, { headers })).text()
  return Number(new RegExp(`^shardglass_${name}\\b.*${label}.* (\\S+)$`, 'm').exec(text)[1])
}

async function forKeys({ bytes, lanes }, count: number, work): Promise<void> {
  for (let at = 0; at < count; at += lanes)
    await Promise.all(Array.from({ length: lanes }, (_, lane) => work(`${bytes}/${at + lane}`)))
}

const write = (kind, count, text) =>
  forKeys(kind, count, key => clerk.put(key, text.repeat(kind.bytes)))

/** Stops the follower once it has everything, and the others' retention has followed their store. */
async function leave(kind): Promise<void> {
  for (const name of DONORS) {
    await until('the log is retained', async () => {
      await write(kind, kind.lanes, 'a')
      return (await metric(name, 'retained_log_bytes')) > (kind.count * kind.bytes) / 6
    })
  }
  const { slots } = await cluster.status((await cluster.leader(1)).name)
  await until(
    'it is level',
    async () => (await cluster.status(ABSENT))?.slots.applied >= slots.decided,
  )
  await cluster.kill(ABSENT, 'SIGTERM')
}

/** A restart empties the log in memory. */
async function restartDonors(meanwhile = (_: string): void => undefined): Promise<void> {
  for (const name of DONORS) await cluster.kill(name, 'SIGTERM')
  for (const name of DONORS) meanwhile(join(cluster.node(name).folder, 'log/retained'))
  for (const name of DONORS) cluster.restart(name)
  await cluster.ready(DONORS)
}

async function comeBack(): Promise<number[]> {
  cluster.restart(ABSENT)
  await cluster.ready([ABSENT])
  const sources = ['"log"', '"snapshot"', '"copy"']
  return await Promise.all(sources.map(one => metric(ABSENT, 'paxos_catch_up_bytes_total', one)))
}

for (const kind of [SMALL, LARGE]) {
  test(`a tenth of ${kind.name} costs at most twice that, though the donors restarted`, async () => {
    await write(kind, kind.count, 'a')
    await leave(kind)
    await write(kind, kind.count / 10, 'b')
    await restartDonors()
    const missed = (kind.count / 10) * kind.bytes
    const [log, ...whole] = await comeBack()
    assert.equal(whole, [0, 0])
    assert.ok(log >= missed && log <= 2 * missed, `${log} bytes for ${missed}`)
  })
}

test('with all retained log damaged, a voter copies the file beside writes, and leads with it', async () => {
  const { incarnation } = await cluster.status(ABSENT)
  await leave(LARGE)
  // This is more than the log in memory holds.
  await write(LARGE, 1_100, 'c')
  await restartDonors(dir => {
    for (const name of fs.readdirSync(dir)) fs.truncateSync(join(dir, name), 10)
  })
  const writers = new Writers(clerk, 2)
  const [, snapshot, copy] = await comeBack().finally(() => writers.stop())
  assert.equal([snapshot, copy > LARGE.count * LARGE.bytes], [0, true], cluster.node(ABSENT).output)
  assert.is(await metric(ABSENT, 'snapshots_total', '"installed"'), 1)
  await cluster.kill(ABSENT)
  assert.equal((await comeBack()).slice(1), [0, 0])
  await makeLeader(cluster, ABSENT)
  assert.is((await cluster.status(ABSENT)).incarnation, incarnation)
  await forKeys(LARGE, 100, async key =>
    assert.ok(`${(await clerk.get(key)).value}` === 'c'.repeat(LARGE.bytes)),
  )
  assert.equal(await writers.check(), [])
})

test.run()
