// Which messages a replica sends before it applies, and how long it defers applying.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Input } from '../../../server/base/contract.ts'
import { APPLY_BEHIND_SLOTS, APPLY_BEHIND_STEPS } from '../../../server/base/limits.ts'
import { DirectedGroup, type OnWire, ofType } from '../../support/core/directed-group.ts'

const test = suite('replica')

function ledGroup(): DirectedGroup {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.settle()
  return group
}

/** One step with these messages, as a shell that has not yet asked for what was left. */
function stepOnce(group: DirectedGroup, replica: number, ...inputs: Input<string>[]) {
  const { core, micros } = group.life(replica)
  return core.step({ micros, wallMs: 1 }, inputs)
}

const messageOf = ({ from, message }: OnWire): Input<string> => ({ type: 'message', from, message })

test("a leader's next batch leaves before the last one is applied and answered", () => {
  const group = ledGroup()
  const first = group.request(0, 'a')
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.sync(1)
  group.sync(0)
  const [accepted] = group.drop(ofType('accepted'))
  assert.ok(accepted)
  const said = stepOnce(group, 0, messageOf(accepted), { type: 'request', id: 99, request: 'b' })
  assert.equal(
    said.sends.map(({ message }) => message.type),
    ['accept'],
  )
  assert.equal([said.replies, said.hasMore, said.isAwaited], [[], true, false])
  const left = stepOnce(group, 0)
  assert.equal(left.replies, [{ id: first, reply: { type: 'ok', log: 'a' } }])
  assert.is(left.hasMore, false)
})

test('a leader that was elected anew before it came to apply anything notices it', () => {
  const group = new DirectedGroup(2)
  group.campaign(0)
  group.settle()
  group.request(0, 'rules')
  group.pass(1_000)
  const { machine } = group.life(0)
  const told: boolean[] = []
  machine.onLeadership = ({ isLeader }) => void told.push(isLeader)
  // The other one is to go: whoever votes then elects its leader anew.
  group.wanted = [0]
  group.isHurried = true
  for (let turn = 0; turn < 40; turn++) {
    const { records, base } = group.life(0)
    const durable = { type: 'durable', upTo: records.length - base } as const
    group.step(0, durable, { type: 'request', id: 1_000 + turn, request: 'a' })
    group.sync(1)
    for (const to of [1, 0]) group.deliver(item => item.to === to)
  }
  assert.is(group.status(0).ballot, '2.0')
  assert.equal(told, [true])
})

test('a slot that fails halfway leaves nothing in the stored state', () => {
  const group = ledGroup()
  const { store, machine } = group.life(0)
  machine.apply = () => {
    throw new Error('a command that cannot be run')
  }
  group.request(0, 'x')
  assert.throws(() => group.settle(), /cannot be run/)
  // This store asks for what is held back at the end of each transaction.
  assert.throws(() => store.transact(() => undefined), /all of its last slot/)
})

test('a follower answers before it applies, unless it is too far behind', () => {
  const group = ledGroup()
  const held: OnWire[] = []
  for (let count = 0; count <= APPLY_BEHIND_SLOTS; count++) {
    group.request(0, 'x')
    const sent = group.drop(ofType('accept'))
    held.push(...sent.filter(({ to }) => to === 1))
    for (const item of sent) if (item.to === 2) group.inject(item)
    group.sync(2)
    group.deliver(ofType('accepted'))
    group.sync(0)
  }
  const { machine } = group.life(1)
  const behind = held.map(item => {
    const output = stepOnce(group, 1, messageOf(item))
    assert.is(output.isAwaited, true)
    return [output.hasMore, machine.log.length]
  })
  // Each accept tells that the slot before it is decided; slot 1 is the leader's own, and empty.
  const patient = Array.from({ length: APPLY_BEHIND_SLOTS }, () => [true, 0])
  assert.equal(behind, [...patient, [false, APPLY_BEHIND_SLOTS]])
})

test('a replica applies although each of its steps has something to send', () => {
  const group = ledGroup()
  group.request(0, 'x')
  const [accept] = group.drop(item => item.to === 1 && ofType('accept')(item))
  stepOnce(group, 1, messageOf(accept))
  stepOnce(group, 1)
  const { ballot, slot: decided } = accept.message
  const message = { type: 'heartbeat', ballot, decided, confirm: 0, sentAt: 0 }
  const { machine } = group.life(1)
  const applied = Array.from({ length: APPLY_BEHIND_STEPS + 1 }, () => {
    stepOnce(group, 1, messageOf({ ...accept, message }))
    return machine.log.length
  })
  assert.equal(applied, [...Array(APPLY_BEHIND_STEPS).fill(0), 1])
})

test.run()
