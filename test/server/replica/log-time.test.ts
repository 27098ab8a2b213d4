// Log time follows elapsed time, however the wall clock is set. Sessions expire by it, so a jump
// would let a retry run twice.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOG_TIME_AHEAD_MS, SESSION_EXPIRY_INTERVAL_MS } from '../../../server/base/limits.ts'
import { LogTime } from '../../../server/replica/log-time.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'
import { Random } from '../../support/random.ts'

const test = suite('log time')

const DAY = 24 * 3_600_000
const START = 1_700_000_000_000

/** A process that leads, and writes a slot whenever it is asked for the time. */
class Leader {
  wallMs = START
  ms = 0
  private readonly time = new LogTime()

  constructor(latest = START) {
    this.time.observe(latest, 0)
  }

  pass(ms: number): this {
    this.ms += ms
    this.wallMs += ms
    return this
  }

  write(): number {
    const loggedMs = this.time.at({ wallMs: this.wallMs, micros: this.ms * 1000 })
    this.time.observe(loggedMs, this.ms * 1000)
    return loggedMs
  }
}

test('log time follows a wall clock that runs normally', () => {
  const leader = new Leader()
  for (const ms of [0, 1, 40, 5_000, 3 * DAY, 90 * DAY]) {
    leader.pass(ms)
    assert.is(leader.write(), leader.wallMs)
  }
})

test('the first time in a log is the wall clock', () => {
  assert.is(new LogTime().at({ wallMs: START, micros: 5 }), START)
  const afterNoops = new LogTime()
  afterNoops.observe(0, 5)
  assert.is(afterNoops.at({ wallMs: START, micros: 9 }), START)
})

test('log time follows a clock set far ahead by a day, and then at no more than double speed', () => {
  const leader = new Leader()
  leader.wallMs += 80 * DAY
  assert.is(leader.write(), START + DAY)
  assert.is(leader.write(), START + DAY, 'no more for writing more')
  for (let hour = 1; hour <= 48; hour++) {
    assert.is(leader.pass(3_600_000).write(), START + DAY + 2 * hour * 3_600_000)
  }
})

test('after a clock is set back, log time advances slowly until the clock has caught up', () => {
  const leader = new Leader()
  leader.wallMs -= DAY
  assert.is(leader.pass(3_600_000).write(), START + 1_800_000)
  assert.is(leader.pass(2 * DAY).write(), leader.wallMs)
})

test('log time never goes back, nor runs over a day ahead of elapsed time, whatever clocks do', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Random(seed, 'clock')
    const leader = new Leader()
    let before = START
    for (let step = 0; step < 100; step++) {
      if (random.chance(0.3)) leader.wallMs += (random.between(0, 40) - 20) * DAY
      const loggedMs = leader.pass(random.pick([0, 1, 1_000, 3_600_000])).write()
      assert.ok(loggedMs >= before, `seed ${seed}: back`)
      assert.ok(loggedMs - START <= LOG_TIME_AHEAD_MS + 2 * leader.ms, `seed ${seed}: ahead`)
      before = loggedMs
    }
  }
})

test('time that earlier leaders wrote ahead counts toward the bound', () => {
  const [time, wallMs] = [new LogTime(), START + 80 * DAY]
  time.observe(START, 0)
  time.observe(START + DAY / 2, 0)
  assert.is(time.at({ wallMs, micros: 0 }), START + DAY)
})

for (const [when, isRestarted] of [
  ['', false],
  [' and the process begins anew', true],
] as const) {
  test(`a clock leaps by eight days${when}: a late repeat does not run again`, () => {
    const world = new DirectedShards(1)
    world.configure(1, 1, 1, 1)
    world.settle()
    const session = { client: 'c', number: 1 }
    world.put(1, 'd', 'first', session)
    world.settle()
    world.put(1, 'd', 'later')
    world.settle()
    world.wallMs += 8 * DAY
    if (isRestarted) world.restart(1)
    for (let round = 0; round < 3; round++) {
      world.micros += SESSION_EXPIRY_INTERVAL_MS * 1000
      world.pass(100)
    }
    world.put(1, 'd', 'first', session)
    world.settle()
    assert.is(world.read(1, 'd'), 'ok(later)')
  })
}

test.run()
