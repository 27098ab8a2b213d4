// Directories that the first release wrote open whole, and it opens what was written to them since. Made
// by test/support/write-kept-data.ts.

import { mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KEPT_FILE, KeptCluster } from '../support/kept-cluster.ts'
import { type Facts, factsOf } from '../support/kept-facts.ts'
import { unpack } from '../support/packed.ts'
import { prepare } from '../support/prepare.ts'
import { releaseRoot } from '../support/releases.ts'

const test = suite('directories of the first release')
const MORE = Array.from({ length: 40 }, (_, at) => `more/${at}`)
let kept: KeptCluster
let before: Facts
let keys: readonly string[]

prepare(test, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kept-'))
  unpack(KEPT_FILE, folder)
  before = JSON.parse(readFileSync(join(folder, 'facts.json'), 'utf8'))
  keys = before.keys.map(([key]) => key)
  kept = await KeptCluster.start(folder)
})

test.after(() => kept?.stop())

/** Of the audit, what is new comes first. */
function includes(now: Facts, then: Facts): void {
  for (const part of ['repeats', 'keys', 'configs', 'instance'] as const) {
    assert.equal(now[part], then[part], part)
  }
  assert.equal(now.audit.slice(-then.audit.length), then.audit)
}

/** As it is sent: without what JSON has no word for. */
async function factsNow(): Promise<Facts> {
  return JSON.parse(JSON.stringify(await factsOf(kept, keys)))
}

test('keys, answers to repeats, configurations, traces and the audit are all there', async () => {
  const now = await factsNow()
  includes(now, before)
  assert.equal(now.handoffs, before.handoffs)
})

test('the first release goes on with what was written since', async () => {
  const [clerk, shardmasters] = [kept.cluster.clerk(60_000), kept.cluster.shardmasters(60_000)]
  await Promise.all(MORE.map(key => clerk.put(key, Buffer.from(`${key}\0\xff`, 'latin1'))))
  await clerk.delete('versions')
  await clerk.putHash('hashes', 'd')
  const { shards } = await shardmasters.query()
  for (const shard of [0, 1]) await shardmasters.move(shard, shards[shard] === 1 ? 2 : 1)
  keys = [...keys, ...MORE]
  const then = await factsNow()
  await kept.changeBuild(releaseRoot('5bd4582'))
  includes(await factsNow(), then)
})

test.run()
