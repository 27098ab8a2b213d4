// Membership changes through the log. agreement-chance.test.ts covers them under random faults.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeNewMembers, newMembersIn } from '../../../server/paxos/batch.ts'
import { applyMembers, readChange } from '../../../server/paxos/members.ts'
import { DEFAULT_SETTINGS, type Settings } from '../../../server/paxos/settings.ts'
import {
  DirectedGroup,
  elect,
  type OnWire,
  ofType,
  passLosing,
} from '../../support/core/directed-group.ts'
import { TinyStore } from '../../support/storage/tiny-store.ts'

const test = suite('members of a group')

const QUICK = { electionMax: 900_000, promoteAfter: 0, replaceAfter: 0 }
const { promoteAfter, replaceAfter } = DEFAULT_SETTINGS
const USUAL_WAITS = { promoteAfter, replaceAfter }

function led(settings: Partial<Settings> = {}): DirectedGroup {
  const group = new DirectedGroup(3, { ...QUICK, ...settings })
  group.pass(3_000)
  return group
}

function leaderOf(group: DirectedGroup): number {
  return group.lives.findIndex((_, replica) => group.status(replica).role === 'leader')
}

const roles = (group: DirectedGroup) => group.lives.map((_, replica) => group.status(replica).role)

test('a membership change takes effect some slots later, and a second one meanwhile has no effect', () => {
  const store = new TinyStore()
  const lives = (...names: readonly string[]) =>
    names.map((incarnation, replica) => ({ replica, incarnation }))
  const change = (number: number, name: string) =>
    encodeNewMembers({ number, before: lives('a'), members: lives(name) })
  const apply = (slot: number, value: Uint8Array) => {
    store.transact(transaction => applyMembers(transaction, slot, value, 32))
    const { number, from } = readChange(store) ?? { number: 0, from: 0 }
    return [number, from]
  }
  assert.equal(apply(7, change(2, 'b')), [0, 0], 'the first is number 1')
  assert.equal(apply(10, change(1, 'b')), [1, 42])
  assert.equal(apply(41, change(2, 'c')), [1, 42])
  assert.equal(apply(42, change(2, 'c')), [2, 74])
})

test('a replica that lost its disk gets its vote back, and then another one may lose its', () => {
  const group = led({ retainedBytes: 600, snapshotLogBytes: 600 })
  for (let turn = 0; turn < 6; turn++) {
    const lost = (leaderOf(group) + 1) % 3
    for (const letter of 'abcdefgh') group.request(leaderOf(group), letter)
    group.pass(100)
    group.restart(lost, true)
    assert.is(group.status(lost).role, 'forming')
    group.pass(3_000)
    assert.equal(roles(group).toSorted(), ['follower', 'follower', 'leader'], `turn ${turn}`)
  }
  const texts = new Set(group.lives.map(({ machine }) => machine.log))
  assert.equal([...texts], ['abcdefgh'.repeat(6)])
})

test('the vote of a long-silent incarnation passes to the next a second after that has caught up', () => {
  const group = led(USUAL_WAITS)
  const lost = (leaderOf(group) + 1) % 3
  group.pass(11_000, [0, 1, 2].toSpliced(lost, 1))
  group.restart(lost, true)
  group.pass(800)
  assert.is(group.status(lost).role, 'stranger')
  group.pass(2_000)
  assert.is(group.status(lost).role, 'follower')
})

test('the vote does not pass on while the former incarnation may only be slow', () => {
  const group = led(USUAL_WAITS)
  const lost = (leaderOf(group) + 1) % 3
  group.restart(lost, true)
  group.pass(9_000)
  assert.is(group.status(lost).role, 'stranger')
  group.pass(3_000)
  assert.is(group.status(lost).role, 'follower')
})

test('an additional replica votes once it has kept up for a second', () => {
  const group = led(USUAL_WAITS)
  const leader = leaderOf(group)
  const comer = (leader + 1) % 3
  want(group, ...[0, 1, 2].filter(replica => replica !== comer))
  group.restart(comer, true)
  group.wanted = [0, 1, 2]
  group.request(leader, '.')
  group.pass(900)
  assert.is(voters(group).length, 2)
  group.pass(1_500)
  assert.equal([group.status(comer).role, voters(group)], ['follower', [0, 1, 2]])
})

test('a learner gets no vote before it has all that its former incarnation may have voted for', () => {
  const group = led()
  const leader = leaderOf(group)
  const lost = (leader + 1) % 3
  for (const letter of 'abc') group.request(leader, letter)
  group.pass(100)
  group.restart(lost, true)
  for (let turn = 0; turn < 200; turn++) {
    for (const life of group.lives) life.micros += 10_000
    for (const replica of group.lives.keys()) group.step(replica, { type: 'tick' })
    group.settle(undefined, ofType('entries', 'snapshotChunk'))
  }
  assert.is(group.status(lost).role, 'stranger')
  assert.ok(group.status(leader).members.every(({ incarnation }) => !incarnation.endsWith('x')))
  group.pass(3_000)
  assert.is(group.status(lost).role, 'follower')
})

test('a learner gets no vote before the snapshot that it was given is durable', () => {
  const group = led({ retainedBytes: 600 })
  const leader = leaderOf(group)
  const lost = (leader + 1) % 3
  for (const letter of 'abcdefgh') group.request(leader, letter)
  group.pass(100)
  group.restart(lost, true)
  passLosing(group, 3_000, () => false)
  assert.is(group.life(lost).machine.log, 'abcdefgh')
  assert.is(group.status(lost).role, 'stranger')
  group.flush(lost)
  passLosing(group, 3_000, () => false)
  assert.is(group.status(lost).role, 'follower')
})

test("a member's former incarnation votes no more once the next one does", () => {
  const group = led()
  const lost = (leaderOf(group) + 1) % 3
  const former = group.life(lost).incarnation
  group.restart(lost, true)
  group.pass(3_000)
  assert.is(group.status(lost).role, 'follower')
  const leader = leaderOf(group)
  const id = group.request(leader, 'x')
  const [accept] = group.drop(ofType('accept'))
  assert.ok(accept?.message.type === 'accept')
  const { ballot, slot, confirm, sentAt } = accept.message
  group.sync(leader)
  const asked = { type: 'accepted', ballot, slot, confirm, sentAt, applied: 0 } as const
  const message = { ...asked, durableMicros: 0, answeredMicros: 0 }
  const voteAs = (incarnation: string) =>
    group.inject({ from: { gid: 1, replica: lost, incarnation }, to: leader, message })
  voteAs(former)
  assert.is(group.replies.get(id), undefined)
  voteAs(group.life(lost).incarnation)
  assert.is(group.replies.get(id)?.log, 'x')
})

test('no slot is proposed whose voters are not yet known', () => {
  const group = led({ membersWindow: 2, pipelineSlots: 8 })
  const leader = leaderOf(group)
  group.drop(() => true)
  for (const letter of 'abcde') group.request(leader, letter)
  const slots = group.wire.flatMap(({ message }) =>
    message.type === 'accept' ? [message.slot] : [],
  )
  assert.is(new Set(slots).size, 2)
  group.pass(1_000)
  assert.is(group.life(leader).machine.log, 'abcde')
})

/** Ids of those who vote, as the leader knows them. */
function voters(group: DirectedGroup): readonly number[] {
  return group.status(leaderOf(group)).members.map(({ replica }) => replica)
}

function want(group: DirectedGroup, ...wanted: readonly number[]): void {
  group.wanted = wanted
  group.request(leaderOf(group), '.')
  group.pass(5_000)
}

test('a group grows to five and shrinks to three, and its log goes on', () => {
  const group = led()
  const [fourth, fifth] = [group.add(), group.add()]
  group.pass(1_000)
  assert.equal(voters(group), [0, 1, 2], 'nobody becomes a member unasked')
  want(group, 0, 1, 2, fourth, fifth)
  assert.equal(voters(group), [0, 1, 2, 3, 4])
  want(group, 2, 3, 4)
  assert.equal(voters(group), [2, 3, 4])
  assert.equal(roles(group).slice(0, 2), ['stranger', 'stranger'])
  group.request(leaderOf(group), 'x')
  group.pass(100)
  assert.equal(
    group.lives.slice(2).map(({ machine }) => machine.log),
    ['..x', '..x', '..x'],
  )
})

test('a new replica replaces an outgoing one in a single change', () => {
  const group = led()
  group.add()
  const gone = (leaderOf(group) + 1) % 3
  const staying = [0, 1, 2, 3].filter(replica => replica !== gone)
  group.wanted = staying
  group.request(leaderOf(group), '.')
  group.pass(5_000)
  assert.equal(voters(group), staying)
  const numbers = group.told.flatMap(({ events }) =>
    events.flatMap(event => (event.type === 'membersChanged' ? [event.formation.number] : [])),
  )
  assert.equal([...new Set(numbers)], [1])
})

test('no voter is removed if the others would lack a quorum', () => {
  const group = led()
  const leader = leaderOf(group)
  const [silent = 0, other = 0] = [0, 1, 2].filter(replica => replica !== leader)
  group.wanted = [leader, silent]
  group.pass(2_000, [leader, other])
  group.request(leader, 'x')
  group.pass(5_000, [leader, other])
  assert.equal(voters(group), [0, 1, 2])
  group.pass(5_000)
  assert.equal(voters(group), [leader, silent].toSorted())
})

test('a new leader counts no replica as healthy before hearing from it', () => {
  const group = led()
  const leader = leaderOf(group)
  const [next = 0, silent = 0] = [0, 1, 2].filter(replica => replica !== leader)
  group.wanted = [next, silent]
  group.request(leader, '.')
  group.settle()
  group.step(leader, { type: 'handOver' })
  group.pass(3_000, [leader, next])
  assert.equal(voters(group).length, 3)
})

test('a removed replica rejoins only on request, and follows the log by polling', () => {
  const group = led()
  const gone = (leaderOf(group) + 1) % 3
  const staying = [0, 1, 2].filter(replica => replica !== gone)
  want(group, ...staying)
  assert.equal(voters(group), staying)
  group.request(leaderOf(group), 'x')
  group.pass(5_000)
  assert.is(group.life(gone).machine.log, '.x')
  // Nobody says any more who is to vote: those who do go on.
  group.wanted = null
  group.request(leaderOf(group), 'y')
  group.pass(5_000)
  assert.equal(voters(group), staying)
})

test('a replica that lost an election, was removed and is added again gets its vote', () => {
  const group = new DirectedGroup(3, QUICK)
  // Nobody else hears of its promises, which are above all that the others will need.
  for (let election = 0; election < 5; election++) {
    group.campaign(2)
    group.deliver(ofType('preVote'))
    group.deliver(ofType('preVoteReply'))
    group.sync(2)
    group.drop(() => true)
  }
  group.pass(3_000, [0, 1])
  group.wanted = [0, 1]
  group.request(leaderOf(group), '.')
  group.pass(5_000, [0, 1])
  group.pass(5_000)
  assert.equal([group.status(2).role, voters(group)], ['stranger', [0, 1]])
  want(group, 0, 1, 2)
  assert.equal(voters(group), [0, 1, 2])
})

test('a leader pending removal hands over, and is removed by the next', () => {
  const group = led()
  const gone = leaderOf(group)
  want(group, ...[0, 1, 2].filter(replica => replica !== gone))
  assert.is(group.status(gone).role, 'stranger')
  assert.is(voters(group).length, 2)
})

test('a replica that is left as sole voter stays so, also after a power cut', () => {
  const group = led()
  const last = leaderOf(group)
  group.wanted = [last]
  group.request(last, '.')
  for (let turn = 0; group.status(last).members.length > 1; turn++) {
    assert.ok(turn < 500, 'the others go')
    group.pass(10)
  }
  group.restart(last)
  group.pass(3_000, [last])
  assert.is(group.status(last).role, 'leader')
})

test('a leader that decides the slot that ends its vote announces the decision', () => {
  const group = new DirectedGroup(2, { ...QUICK, membersWindow: 4 })
  group.pass(3_000)
  const last = leaderOf(group)
  group.wanted = [last]
  group.request(last, '.')
  const isChange = ({ message }: OnWire) =>
    message.type === 'accept' && newMembersIn(message.value) !== null
  for (let turn = 0; !group.wire.some(isChange); turn++) {
    assert.ok(turn < 10, 'the change is proposed')
    for (const replica of [last, 1 - last]) group.sync(replica)
    group.deliver(() => true)
  }
  // The other one takes over before it is decided, and brings it to its end.
  group.deliver(isChange)
  for (const replica of [last, 1 - last]) group.sync(replica)
  group.drop(ofType('accepted'))
  group.step(last, { type: 'handOver' })
  group.pass(3_000)
  assert.equal([leaderOf(group), voters(group)], [last, [last]])
  const ended = group.told.flatMap(({ replica, events }) =>
    events.some(event => event.type === 'steppedDown' && event.reason === 'members') ? replica : [],
  )
  assert.equal(ended, [1 - last])
})

/** One that was removed leads all the same; what would tell it so is on the wire. */
function electedLate(): { readonly group: DirectedGroup; readonly gone: number } {
  const group = led({ membersWindow: 4 })
  const leader = leaderOf(group)
  const [gone = 0, other = 0] = [0, 1, 2].filter(replica => replica !== leader)
  group.wanted = [leader, other]
  group.request(leader, '.')
  // The other one votes in every slot, but does not hear that the last ones before the change are decided.
  passLosing(group, 300, ({ to, message }) => to === gone || message.type === 'fetch')
  assert.equal([voters(group).length, group.status(other).members.length], [2, 3])
  elect(group, gone, [other])
  group.drop(() => true)
  const from = { gid: 1, replica: gone, incarnation: group.life(gone).incarnation }
  const message = { type: 'fetch', from: group.status(gone).slots.decided + 1 } as const
  group.inject({ from, to: leader, message })
  return { group, gone }
}

test('a replica that is elected late and then learns of its removal stops campaigning', () => {
  const { group, gone } = electedLate()
  group.deliver(ofType('entries'))
  assert.is(group.status(gone).role, 'stranger')
  group.campaign(gone)
  assert.equal(group.drop(ofType('preVote', 'prepare')), [])
})

test('a leader that hands over in the step that ends its vote has no vote afterwards', () => {
  const { group, gone } = electedLate()
  const [answer] = group.drop(ofType('entries'))
  assert.ok(answer?.message.type === 'entries')
  // Without the last slot, which is a later leader's and would depose it.
  const message = { ...answer.message, entries: answer.message.entries.slice(0, -1) }
  const learned = { type: 'message', from: answer.from, message } as const
  const { events } = group.step(gone, learned, { type: 'handOver' })
  assert.ok(events.some(event => event.type === 'steppedDown' && event.reason === 'handedOver'))
  assert.is(group.status(gone).role, 'stranger')
})

test('no voter is removed when another has just died', () => {
  const group = led()
  const leader = leaderOf(group)
  const [dead = 0, other = 0] = [0, 1, 2].filter(replica => replica !== leader)
  group.pass(100, [leader, other])
  group.wanted = [leader, dead]
  group.request(leader, 'x')
  group.pass(5_000, [leader, other])
  assert.is(group.status(leader).role, 'leader')
  assert.equal(voters(group), [0, 1, 2])
})

test('a removed replica stops naming a leader that it no longer hears', () => {
  const group = led()
  const gone = (leaderOf(group) + 1) % 3
  want(group, ...[0, 1, 2].filter(replica => replica !== gone))
  assert.is(group.status(gone).role, 'stranger')
  group.pass(5_000, [gone])
  assert.is(group.status(gone).leader, null)
})

test.run()
