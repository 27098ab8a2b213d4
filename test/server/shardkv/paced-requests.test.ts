// When the requests of bulk work run, and how much each reads.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { PACED_WAIT_MS_MAX } from '../../../server/base/limits.ts'
import {
  CREDIT_MICROS,
  KEY_COST,
  Pacer,
  RATE_MIN,
  STEP_COST_MAX,
} from '../../../server/base/pacer.ts'
import {
  BATCH_WAIT_MS_MAX,
  HELD_MAX,
  PacedRequests,
} from '../../../server/shardkv/paced-requests.ts'
import { probe } from '../../../server/shardkv/restore/batch.ts'
import { shardkvCalls } from '../../../server/shardkv/wire/calls.ts'
import { RestoreRig } from '../../support/core/restore-rig.ts'

const test = suite('paced requests')

/** A write that costs this many ms at the lowest rate. */
const write = (ms: number) => ({
  type: 'write',
  key: 'd',
  write: { op: 'put', value: Buffer.alloc(Math.ceil((RATE_MIN * ms) / 1000) - KEY_COST) },
  condition: { type: 'none' },
  session: { client: 'c', number: 1, acked: 0 },
  pacedAs: 'restore',
})
const batch = (after: number, since = 1) => ({
  type: 'restore',
  gid: 1,
  ...probe(since),
  after,
  upTo: after + 1,
})
const LIST = {
  type: 'list',
  gid: 1,
  first: 0,
  end: 1,
  from: '',
  to: '',
  limit: 1000,
  hasValues: false,
}

class SlowestPacer extends Pacer {
  override rateAt(): number {
    return RATE_MIN
  }
}

/** When each request runs, in ms, if all arrive at once. */
function timesOf(
  requests: readonly object[],
  { stragglesMs = 0, flushesMs = 0, owed = {} } = {},
): number[] {
  const times: number[] = []
  const pacer = new SlowestPacer()
  const at = (micros: number) => ({
    now: { micros },
    pacer,
    isLeader: true,
    store: { isFlushBehind: micros < 1000 * flushesMs },
    hasStraggler: micros < 1000 * stragglesMs,
  })
  const paced = new PacedRequests({ isEarly: () => false }, (id, _, { now }) => {
    assert.equal(times[id], undefined)
    times[id] = Math.round(now.micros / 1000)
  })
  // Use up the credit that the pacer gives for idle time.
  const credit = { bytes: Math.floor((RATE_MIN * CREDIT_MICROS) / 1e6) }
  for (const kind of new Set(['restore', ...Object.keys(owed)])) paced.charge(kind, credit, at(0))
  for (const [kind, bytes] of Object.entries(owed)) paced.charge(kind, { bytes }, at(0))
  for (const [id, request] of requests.entries()) paced.add(id, request, at(0))
  while (Number.isFinite(paced.wakeAt)) paced.tick(at(paced.wakeAt))
  return times
}

test('requests run in order at the rate, and none waits beyond the limit', () => {
  assert.deepEqual(timesOf([20, 50, 150, 10].map(write)), [0, 19, 69, PACED_WAIT_MS_MAX])
})

test('what is logged waits for a straggler and for the store, for a limited time', () => {
  const list = { ...LIST, pacedAs: 'delete' }
  assert.deepEqual(timesOf([batch(0), write(1), list], { stragglesMs: 100 }), [100, 100, 0])
  assert.deepEqual(timesOf([batch(0), write(1), list], { flushesMs: 50 }), [50, 50, 0])
  assert.deepEqual(timesOf([batch(0)], { stragglesMs: 9_000 }), [BATCH_WAIT_MS_MAX])
})

test('the held requests are limited', () => {
  const times = timesOf(Array(HELD_MAX + 3).fill(write(1)), { stragglesMs: 100 })
  assert.equal(times.filter(ms => ms === 0).length, 3)
})

test('of the steps of a backup, only a scan waits', () => {
  const steps = [
    { op: 'read', scan: [[0, '']] },
    { op: 'read', scan: [] },
    { op: 'fence' },
    { op: 'release' },
  ]
  const requests = steps.map(step => ({ type: 'backup', step }))
  assert.deepEqual(timesOf(requests, { owed: { backup: RATE_MIN } }), [PACED_WAIT_MS_MAX, 0, 0, 0])
})

test('batches that overtake each other are logged in order, and one after a gap has no effect', async () => {
  const rig = new RestoreRig()
  const { num } = await rig.change({
    op: 'restore',
    step: 'begin',
    backup: 'a'.repeat(64),
    version: 0,
  })
  rig.settle()
  const ids = [2, 9, 1, 0].map(after => rig.request(1, batch(after, num)))
  const positions = () => ids.map(id => rig.replies.get(id)?.status.position)
  rig.settle()
  assert.deepEqual(positions(), [3, undefined, 2, 1])
  rig.pass(BATCH_WAIT_MS_MAX)
  assert.deepEqual(positions(), [3, 3, 2, 1])
})

test('reads that arrive together run in separate steps', () => {
  const rig = new RestoreRig()
  const ids = [0, 1, 2].map(() => rig.request(1, { ...LIST, pacedAs: 'delete' }))
  for (const count of [1, 2, 3]) {
    rig.settle()
    assert.equal(ids.filter(id => rig.replies.has(id)).length, count)
    rig.skip(1)
  }
})

test('a held write wakes its replica', () => {
  const rig = new RestoreRig()
  rig.life(1).store.isFlushBehind = true
  rig.request(1, write(1))
  assert.ok(rig.life(1).machine.wakeAt() <= rig.micros + 5_000)
})

test('a paced page ends with the step of the pacer', () => {
  const rig = new RestoreRig()
  for (let n = 0; n < 40; n++) rig.put(1, `d${n}`, 'v'.repeat(STEP_COST_MAX / 8))
  const lengthOf = (more: object) => {
    rig.pass(2_000)
    return rig.ask(1, { ...LIST, ...more }).entries.length
  }
  const requests = [{}, { pacedAs: 'delete' }, { pacedAs: 'restore', hasValues: true }]
  assert.deepEqual(requests.map(lengthOf), [40, 31, 7])
})

test('a forwarded write keeps its mark', () => {
  assert.equal(shardkvCalls.form.request.has(write(1)), false)
  assert.equal(shardkvCalls.request.encode(write(1), () => 0).pacedAs, 'restore')
})

test.run()
