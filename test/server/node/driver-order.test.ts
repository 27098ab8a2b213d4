// The order in which the driver performs the output of a step.

import '../../support/steady-clock.ts'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BEAT, createRig, PEER, RECORD, turns, typesOf } from '../../support/core/driver-rig.ts'

const test = suite('driver order')

for (const isAwaited of [true, false]) {
  const when = isAwaited ? 'first when others wait for it' : 'last when nobody does'
  test(`a step's output is performed in the documented order, the local disk ${when}`, async () => {
    await checkOrder(isAwaited)
  })
}

async function checkOrder(isAwaited: boolean): Promise<void> {
  const flushed: boolean[] = []
  const rig = createRig({ flushLog: (_, asAwaited) => void flushed.push(asAwaited) })
  let replies = 0
  rig.answer = inputs => {
    const request = inputs.find(input => input.type === 'request')
    if (request?.type !== 'request') return {}
    return {
      records: [RECORD, RECORD],
      sends: [{ to: [PEER, PEER], message: BEAT }],
      replies: [{ id: request.id, reply: { type: 'ok' } }],
      events: [{ type: 'trimmed', below: 4 }],
      trimBelow: 4,
      isAwaited,
    }
  }
  rig.driver.submit('a', reply => {
    replies += 1
    rig.effects.push(`reply ${reply.type}`)
  })
  assert.is(rig.driver.waiting, 1)
  await turns()
  assert.equal(rig.effects, [
    'append 6@7',
    'append 6@7',
    'send heartbeat to 2',
    'flush sends',
    ...(isAwaited ? ['flush log'] : []),
    'reply ok',
    'events trimmed',
    'trim 4',
    ...(isAwaited ? [] : ['flush log']),
  ])
  assert.equal(flushed, [isAwaited])
  assert.is(replies, 1)
  assert.is(rig.driver.waiting, 0)
  assert.equal([rig.driver.counters.records, rig.driver.counters.recordBytes], [2, 12])
}

test("a step's deferred work runs after its output is performed, before the local disk", async () => {
  const rig = createRig()
  rig.answer = inputs => {
    if (inputs.some(({ type }) => type === 'request')) {
      return { records: [RECORD], sends: [{ to: [PEER], message: BEAT }], hasMore: true }
    }
    return { events: [{ type: 'trimmed', below: 4 }] }
  }
  rig.driver.submit('a', () => {})
  await turns()
  const order = ['append 6@7', 'send heartbeat to 1', 'flush sends', 'flush sends']
  assert.equal(rig.effects, [...order, 'events trimmed', 'flush log'])
  assert.equal(typesOf(rig.steps), ['request tick', ''])
})

test("a step's deferred work waits a turn while others wait for the local disk", async () => {
  const rig = createRig()
  rig.answer = inputs => {
    const isAsked = inputs.some(({ type }) => type === 'request')
    return isAsked ? { records: [RECORD], isAwaited: true, hasMore: true } : {}
  }
  rig.driver.submit('a', () => {})
  await turns()
  assert.equal(rig.effects, ['append 6@7', 'flush sends', 'flush log', 'flush sends'])
})

test('a wait for the local disk ends in the same turn if the write has finished', async () => {
  const rig = createRig({ flushLog: ({ driver }) => driver.onDurable(1) })
  rig.answer = inputs => {
    if (inputs.some(({ type }) => type === 'request')) {
      return { records: [RECORD], isAwaited: true, hasMore: true }
    }
    const isDurable = inputs.some(({ type }) => type === 'durable')
    return isDurable ? { sends: [{ to: [PEER], message: BEAT }], hasMore: true } : {}
  }
  await turns()
  rig.steps.length = 0
  rig.effects.length = 0
  rig.driver.submit('a', () => {})
  await nextTurn()
  const answer = ['flush sends', 'flush log', 'send heartbeat to 1', 'flush sends']
  assert.equal(rig.effects, ['append 6@7', ...answer, 'flush sends'])
  assert.equal(typesOf(rig.steps), ['request', 'durable', ''])
})

test('commands that wait for others get the next turn, whatever it brings, and not this one', async () => {
  const rig = createRig()
  await turns()
  rig.steps.length = 0
  let left = 2
  rig.answer = () => ({ isGathering: left-- > 0 })
  rig.driver.submit('a', () => {})
  await nextTurn()
  assert.equal(typesOf(rig.steps), ['request'])
  rig.driver.submit('b', () => {})
  await turns()
  assert.equal(typesOf(rig.steps), ['request', 'request', ''])
})

test('a durable record from which nothing follows is reported with the next input', async () => {
  const rig = createRig()
  rig.answer = () => ({ isDurableAwaited: false })
  await turns()
  rig.driver.onDurable(1)
  await turns()
  assert.equal(typesOf(rig.steps), ['tick'])
  rig.driver.deliver(PEER, BEAT)
  await turns()
  assert.equal(typesOf(rig.steps), ['tick', 'durable message'])
})

test('the core learns of a store copy before the store is asked for its file', async () => {
  const rig = createRig()
  await turns()
  await rig.driver.lend(2)
  assert.equal(rig.steps.at(-1)?.inputs, [{ type: 'lent', replica: 2 }])
})

test.run()
