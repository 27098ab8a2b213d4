// A leader reports to its state machine which follower may soon need a snapshot, and the followers'
// latency.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { STRAGGLER_SILENT_MS } from '../../../server/base/limits.ts'
import type { Settings } from '../../../server/paxos/settings.ts'
import { DirectedGroup } from '../../support/core/directed-group.ts'

const test = suite('stragglers')

/** Replica 0 leads. `write` decides slots without the straggler, and returns what the machine was told at the last one. */
function led(settings: Partial<Settings>, straggler = 2) {
  const group = new DirectedGroup(3, settings)
  group.campaign(0)
  group.settle()
  group.pass(1_000)
  let hasStraggler: boolean | null = null
  Object.assign(group.life(0).machine, {
    onApplied: (context: { hasStraggler: boolean }) => {
      hasStraggler = context.hasStraggler
    },
  })
  const write = (count: number, bytes = 1): boolean | null => {
    for (let done = 0; done < count; done++) {
      group.request(0, 'x'.repeat(bytes))
      group.settle([0, 1, 2].filter(replica => replica !== straggler))
    }
    return hasStraggler
  }
  return { group, write }
}

test('a follower straggles from half of the slots that a log keeps, until it has caught up', () => {
  const { group, write } = led({ retainedSlots: 20 })
  assert.equal([write(10), write(1)], [false, true])
  group.pass(1_000)
  assert.is(write(1), false)
})

test('the first follower may straggle as well as the last', () => {
  const { write } = led({ retainedSlots: 20 }, 1)
  assert.equal([write(10), write(1)], [false, true])
})

test('a follower straggles from half of the bytes that a log keeps', () => {
  const { write } = led({ retainedBytes: 20_000 })
  assert.equal([write(9, 1_000), write(2, 1_000)], [false, true])
})

test('a follower straggles where the log has forgotten what it lacks', () => {
  const { write } = led({ retainedBytes: 20_000 })
  assert.equal([write(1, 30_000), write(1)], [true, true])
})

test('a follower that stays silent is given up', () => {
  const { group, write } = led({ retainedSlots: 20 })
  write(11)
  group.pass(STRAGGLER_SILENT_MS - 1_000, [0, 1])
  assert.is(write(1), true)
  group.pass(1_000, [0, 1])
  assert.is(write(1), false)
})

test('a leader reports how long its followers take for a slot', () => {
  const { group } = led({})
  let micros = 0
  Object.assign(group.life(0).machine, {
    onApplied: (context: { answerMicros: number }) => {
      micros = context.answerMicros
    },
  })
  for (let slot = 0; slot < 40; slot++) {
    group.request(0, 'x')
    group.life(0).micros += 1_000
    group.settle()
  }
  assert.ok(micros > 500 && micros <= 1_000, `${micros} µs`)
})

test.run()
