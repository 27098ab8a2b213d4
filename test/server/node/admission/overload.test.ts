import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Admission } from '../../../../server/node/admission/admission.ts'
import { SHARDKV_ADMISSION } from '../../../../server/node/admission/shardkv-policy.ts'
import {
  atomic,
  batch,
  get,
  OverloadRig,
  put,
  type Tally,
} from '../../../simulation/overload/rig.ts'
import { sized } from '../../../support/size.ts'

const test = suite('overload in the simulation')

const summary = (tally: Tally): string =>
  JSON.stringify({ ...tally, refused: tally.refused.length })

function assertAllGood(tally: Tally): void {
  assert.is(tally.good, tally.sent, summary(tally))
}

test('at five times the capacity, 0.8 of it is served, the rest is refused, and the leader stays', () =>
  OverloadRig.play(async rig => {
    const seconds = sized(5, 10)
    const capacity = Math.max(await rig.capacity(64), await rig.capacity(256))
    const tally = await rig.send(5 * capacity * seconds, seconds * 1_000)
    console.log(`capacity ${capacity} a second, then for ${seconds} s: ${summary(tally)}`)
    assert.ok(tally.goodWhileSending >= 0.8 * capacity * seconds, 'good responses')
    assert.is(tally.bad, 0)
    assert.ok(tally.refusedAtOnce >= 0.75 * tally.refused.length, 'refused at once')
    assert.ok(rig.hasSameLeader)
    for (const serial of tally.refused.filter((_, index) => index % 1_000 === 0)) {
      const reply = await rig.scenario.tasks.promise(done => rig.leader.submit(get(serial), done))
      assert.is(reply.type, 'noSuchKey', 'a refused put has no effect')
    }
    assertAllGood(await rig.send(capacity / 2, 0))
  }))

test('without admission, the same load deposes the leader', () =>
  OverloadRig.play(async rig => {
    rig.hasAdmission = false
    const tally = await rig.send(10_000, 1_000)
    assert.ok(tally.bad > tally.good, summary(tally))
    assert.not.ok(rig.hasSameLeader)
  }))

/** Five times the capacity for two seconds. */
const FLOODS = [
  ['puts', put, 20_000],
  ['gets', get, 20_000],
  ['batches', batch, 2_000],
  ['transactions', atomic, 5_000],
] as const

for (const [name, request, count] of FLOODS) {
  const floods = {
    'does not starve another token': { request, tokenName: 'flood' },
    'does not starve other keys': { request: (serial: number) => request(serial, 'hot') },
  }
  for (const [claim, flood] of Object.entries(floods)) {
    test(`a flood of ${name} ${claim}`, () =>
      OverloadRig.play(async rig => {
        const [flooded, ...others] = await Promise.all([
          rig.send(count, 2_000, flood),
          ...FLOODS.map(([, request, count]) => rig.send(count / 100, 2_000, { request })),
        ])
        assert.ok(flooded.refused.length > 0 && flooded.good > 0, summary(flooded))
        assert.is(flooded.bad, 0, summary(flooded))
        others.forEach(assertAllGood)
        assert.ok(rig.hasSameLeader)
      }))
  }
}

test('a burst that takes most of its deadline is served, and shorter deadlines pass it', () =>
  OverloadRig.play(async rig => {
    const sending = [rig.send(6_000, 0, { timeoutMs: 4_500 }), rig.send(100, 3_000)]
    for (const tally of await Promise.all(sending)) assertAllGood(tally)
  }))

test('an overload leaves no backlog of a whole deadline behind', () =>
  OverloadRig.play(async rig => {
    const flood = await rig.send(16_000, 4_000, { timeoutMs: 2_000 })
    assert.ok(flood.goodWhileSending > 6_000 && flood.bad === 0, summary(flood))
    assert.ok(flood.good - flood.goodWhileSending < 1_200, summary(flood))
  }))

test('a flood of puts delays no renewal of the same token', () =>
  OverloadRig.play(async rig => {
    const write = { op: 'touch', ttlMs: 5_000 } as const
    const request = (serial: number) => ({ ...put(serial), write })
    const flood = rig.send(6_000, 0, { timeoutMs: 10_000 })
    const renewals = await rig.send(10, 1_000, { request, timeoutMs: 10_000 })
    assert.ok(renewals.goodWhileSending >= 8, summary(renewals))
    assertAllGood(await flood)
  }))

test('renewals of leases pass a full queue', () => {
  const started = []
  const start = request => started.push(request.kind)
  const admission = new Admission({ policy: SHARDKV_ADMISSION, start, nowMicros: () => 0 })
  const submit = kind => {
    const batch = { type: 'keyspace', kind, count: 1_000, calls: Buffer.alloc(0) }
    admission.submit(batch, () => {}, { tokenName: kind, timeoutMs: 1_000 })
  }
  while (admission.queued === 0) submit('write')
  submit('renew')
  assert.equal([started.at(-1), admission.queued], ['renew', 1])
})

test('a stall of all disks refuses nothing that can wait for its end', () =>
  OverloadRig.play(async rig => {
    const sending = rig.send(4_000, 4_000, { timeoutMs: 5_000 })
    rig.setSyncMs(2_500)
    await rig.scenario.tasks.sleep(100)
    rig.setSyncMs(1)
    assertAllGood(await sending)
  }))

test('slow disks keep their throughput, and delay no read', () =>
  OverloadRig.play(async rig => {
    const writes = rig.send(8_000, 8_000, { timeoutMs: 3_000 })
    const reads = rig.send(100, 8_000, { request: get, timeoutMs: 1_000 })
    await rig.scenario.tasks.sleep(500)
    rig.setSyncMs(300)
    for (const tally of await Promise.all([writes, reads])) assertAllGood(tally)
  }))

test('an election redirects the waiting requests, and refuses none', () =>
  OverloadRig.play(async rig => {
    const sending = rig.send(3_000, 0, { timeoutMs: 10_000 })
    rig.leader.pause(2_000_000, false)
    assert.equal((await sending).refused, [])
    assert.not.ok(rig.hasSameLeader)
  }))

test.run()
