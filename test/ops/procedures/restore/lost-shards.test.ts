import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { lostAmong, restoreLostShards } from '../../../../ops/procedures/restore/lost-shards.ts'
import { put } from '../../../support/backup-files.ts'
import { RestoreRig } from '../../../support/core/restore-rig.ts'

const test = suite('restore of lost shards')
const LOST = new Set([1])

/** Group 2 has lost shard 1, with the keys that begin with e, and serves f. */
function withLostShard() {
  const rig = new RestoreRig()
  rig.put(2, 'f', 'live')
  const { num: config } = rig.configure(1, 2, 2, 2)
  rig.settle([2])
  rig.decide(2, { type: 'recovery', step: { type: 'lose', handoffs: [{ shard: 1, config }] } })
  return rig
}

test('a lost shard serves nothing until all of it is loaded, and others are left alone', async () => {
  const rig = withLostShard()
  assert.deepEqual(await lostAmong(rig, rig.latest, [0, 1, 2]), LOST)
  rig.onStep = () =>
    assert.deepEqual([rig.read(2, 'e'), rig.read(2, 'f')], ['shardLost', 'ok(live)'])
  await restoreLostShards(rig, rig.sourceOf(['d', 'e', 'f'].map(key => put(key, 'old'))), LOST)
  assert.deepEqual(rig.contents(), { e: 'old', f: 'live' })
})

test('an interrupted restore leaves nothing behind in the next one', async () => {
  const rig = withLostShard()
  const first = rig.sourceOf(Array.from({ length: 500 }, (_, n) => put(`e${n}`, 'first')))
  await rig.crashAfter(2, () => restoreLostShards(rig, first, LOST))
  assert.equal(rig.held(2, 1), 500)
  await restoreLostShards(rig, rig.sourceOf([put('e', 'second')]), LOST)
  assert.deepEqual(rig.contents(), { e: 'second', f: 'live' })
})

test('a shard that serves clients takes no batch', async () => {
  const rig = withLostShard()
  await assert.rejects(
    restoreLostShards(rig, rig.sourceOf([put('f', 'old')]), new Set([2])),
    /not where/,
  )
  assert.equal(rig.read(2, 'f'), 'ok(live)')
})

test.run()
