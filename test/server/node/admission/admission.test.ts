import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Admission } from '../../../../server/node/admission/admission.ts'
import { SHARDKV_ADMISSION } from '../../../../server/node/admission/shardkv-policy.ts'
import { Window } from '../../../../server/node/admission/window.ts'
import { atomic, get, put } from '../../../simulation/overload/rig.ts'
import { createRig } from '../../../support/core/driver-rig.ts'
import { until } from '../../../support/until.ts'

const test = suite('admission')
const IDLE = { writesSince: Number.POSITIVE_INFINITY, readsSince: Number.POSITIVE_INFINITY }
const STUCK = { ...IDLE, writesSince: 0 }

/** Admission before a core that never replies by itself. */
function fixture() {
  const [started, replies, clock] = [[], [], { micros: 1 }]
  const admission = new Admission({
    policy: SHARDKV_ADMISSION,
    start: (_, done) => started.push(done),
    nowMicros: () => clock.micros,
  })
  /** Returns how many of the requests have started. */
  const submit = (count: number, request, { tokenName = 'app', backlog = IDLE } = {}): number => {
    const before = started.length
    for (let serial = 0; serial < count; serial++)
      admission.submit(request(serial), reply => replies.push(reply), {
        tokenName,
        timeoutMs: 1_000,
      })
    do {
      admission.beforeStep(clock.micros)
      admission.afterStep(++clock.micros, backlog)
    } while (admission.wakeAt === 0)
    return started.length - before
  }
  return { admission, started, replies, clock, submit }
}

test('requests that wait for a lock leave the window to others', () => {
  assert.is(fixture().submit(20_000, put), 20_000)
})

test('writes that the disk holds up delay no read', () => {
  const { submit } = fixture()
  assert.is(submit(1_000, put, { backlog: STUCK }), 128)
  assert.is(submit(1_000, get, { backlog: STUCK }), 1_000)
})

test('a leader that steps down redirects its whole queue at once', () => {
  const { admission, submit, replies } = fixture()
  const notLeader = leader => ({ type: 'notLeader', leader })
  submit(200, put, { backlog: STUCK })
  admission.onEvents([{ type: 'leaderChanged', leader: 0 }], notLeader)
  assert.equal(replies, [])
  admission.onEvents([{ type: 'steppedDown' }, { type: 'leaderChanged', leader: 2 }], notLeader)
  assert.equal(replies, Array(200 - 128).fill(notLeader(2)))
})

test('the batches of one Clerk never queue, even at a cold node', () => {
  const writes = Array.from({ length: 1_000 }, (_, serial) => put(serial))
  assert.is(
    fixture().submit(5, () => ({ type: 'writes', writes }), { backlog: STUCK }),
    4,
  )
})

test('only requests that never started are refused, and those never start', () => {
  const { admission, submit, clock, replies } = fixture()
  const requests = Array.from({ length: 200 }, (_, serial) => put(serial))
  submit(200, serial => requests[serial], { backlog: STUCK })
  clock.micros += 1_000_000
  assert.equal(
    requests.filter(one => admission.isRefused(one)),
    requests.slice(128),
  )
  assert.is(submit(0, put), 0)
  assert.equal(replies, Array(72).fill({ type: 'overloaded', retryAfterMs: 501 }))
  assert.equal(admission.stats().refused, { predicted: 0, expired: 72, full: 0 })
})

test('open transactions of one key or token leave places for others', () => {
  const { submit, started } = fixture()
  const hot = (serial: number) => atomic(serial, 'hot')
  assert.is(submit(3_000, hot), 1_334)
  assert.is(submit(3_000, atomic), 1_600 - 1_334)
  assert.is(submit(100, atomic, { tokenName: 'other' }), 100)
  for (const done of started) done({ type: 'ok' })
  assert.is(submit(3_000, hot), 1_334)
})

test('a token that fills its part of the queue leaves room for another', () => {
  const { admission, submit } = fixture()
  const write = { op: 'put', value: Buffer.alloc(1022 * 1024) }
  const large = (serial: number) => ({ ...put(serial), write })
  submit(2_000, large, { backlog: STUCK })
  assert.is(admission.queued, 512)
  submit(10, large, { backlog: STUCK, tokenName: 'other' })
  assert.is(admission.queued, 522)
  admission.rejectAll({ type: 'notLeader', leader: null })
  assert.is(admission.queued, 0)
})

test('the driver steps within a turn that reads thousands of requests', async () => {
  const { driver, steps } = createRig()
  // As between the reads of two sockets, only microtasks run.
  for (let count = 0; count < 2_100; count++) await driver.submit('request', () => {})
  assert.is(steps.length, 4)
  await driver.stop({ graceMs: 0 })
})

test('a leader that is cut off ends pending requests as unknown, and rejects new ones', async () => {
  const rig = createRig({ admission: SHARDKV_ADMISSION })
  const submit = () => new Promise(done => rig.driver.submit(put(1), done))
  let reply: unknown = null
  rig.driver.submit(put(1), one => {
    reply = one
  })
  rig.answer = () => ({ cutOffReply: { type: 'unknown' } })
  await until('a step', () => rig.steps.length > 0)
  assert.equal(reply, { type: 'unknown' })
  const { id } = rig.steps.flatMap(step => step.inputs).find(({ type }) => type === 'request')
  rig.answer = () => ({ replies: [{ id, reply: { type: 'ok' } }] })
  assert.equal(await submit(), { type: 'notLeader', leader: null })
  await until('the late reply', () => rig.driver.waiting === 0)
  rig.answer = inputs => ({ replies: inputs.flatMap(({ id }) => (id ? { id, reply: 'ok' } : [])) })
  assert.equal([await submit(), rig.fatal], ['ok', []])
  rig.driver.abort()
})

test('a request that joins a batch late does not widen the window of a slow CPU', () => {
  const window = new Window()
  const { size } = window
  window.add(size - 2)
  window.beforeStep(0, 0)
  window.add(2)
  window.beforeStep(100_000, 100_000)
  window.afterStep(101_000, 101_000, Number.POSITIVE_INFINITY)
  assert.equal([window.load, window.size], [0, size])
})

test('one stall of the followers does not fill the window with seconds of work', () => {
  const window = new Window()
  let now = 0
  let busy = 0
  const serve = (waitMicros: number, microsPerCost: number): void => {
    while (window.hasRoom) window.add(2)
    window.beforeStep(now, busy)
    busy += microsPerCost * window.load
    now += waitMicros + microsPerCost * window.load
    window.afterStep(now, busy, Number.POSITIVE_INFINITY)
  }
  serve(1_000_000, 200)
  for (let round = 0; round < 5; round++) serve(1_000, 200)
  assert.ok(200 * window.size < 200_000, `${window.size}`)
})

test("a step takes only so much of a slow disk's window as the CPU finishes soon", () => {
  const window = new Window()
  const syncMicros = 1_000_000
  const costMicros = 100
  let now = 0
  let busy = 0
  for (let round = 0; round < 20; round++) {
    // The first rounds are unloaded, and measure the disk.
    while (window.hasRoom && (round >= 10 || window.load === 0)) window.add(1)
    window.beforeStep(now, busy)
    now += syncMicros + costMicros * window.load
    busy += costMicros * window.load
    window.afterStep(now, busy, Number.POSITIVE_INFINITY)
  }
  assert.ok(window.size > 10_000, `a window of ${window.size}`)
  assert.is(window.stepSize * costMicros, 50_000)
})

test.run()
