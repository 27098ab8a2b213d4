// A group below the floor raises itself through its log before it serves. The simulation's
// `--floor` seeds do the same with whole clusters, from recorded logs.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FLOOR_VERSION } from '../../../server/base/rules.ts'
import { encodeBatch, openBatch, versionIn } from '../../../server/paxos/batch.ts'
import { DirectedGroup, elect, ofType, passLosing } from '../../support/core/directed-group.ts'

const test = suite('the floor')
const ALL = [0, 1, 2]
const OLD_BALLOT = { round: 1, replica: 0, incarnation: 'a0' }

/**
 * A stopped group of an earlier release. Replica 0 has learned `a` in slot 1, replica 1 has accepted
 * that and `b` in slot 2, and replica 2 has neither.
 */
function oldGroup(version: number): DirectedGroup {
  const group = new DirectedGroup(3, {}, version)
  const accept = (slot: number, letter: string) => {
    const value = encodeBatch({ wallMs: 1, commands: [Buffer.from(letter)] })
    return { type: 'accept', slot, ballot: OLD_BALLOT, value, decided: 0 } as const
  }
  const a = accept(1, 'a')
  const b = accept(2, 'b')
  const logs = [[a, { ...b, decided: 1 }], [a, b], []]
  for (const replica of ALL) {
    const life = group.life(replica)
    life.durable = life.records.push(...logs[replica])
    group.restart(replica)
  }
  return group
}

const versionsOf = group => ALL.map(replica => group.status(replica).rules.current)
const isRaise = ({ message }) => message.type === 'accept' && versionIn(message.value) > 0

/** Replica 1 leads with the promise of replica 2, and its proposal of the raise is lost. */
function leadBelowFloor(group: DirectedGroup): void {
  elect(group, 1, [2])
  group.settle([1, 2], isRaise)
  assert.is(group.life(1).machine.log, 'ab')
}

for (let version = 0; version < FLOOR_VERSION; version++) {
  test(`from version ${version}, a majority settles the old slots under it, and serves at the floor`, () => {
    const group = oldGroup(version)
    elect(group, 1, [2])
    group.pass(100, [1, 2])
    assert.equal(versionsOf(group), [version, FLOOR_VERSION, FLOOR_VERSION])
    const id = group.request(1, 'c')
    group.pass(1_000)
    assert.equal(group.replies.get(id), { type: 'ok', log: 'abc' })
    for (const { machine, core } of group.lives) {
      assert.equal(machine.ranBy, [version, version, FLOOR_VERSION])
      assert.is(core.marked, FLOOR_VERSION, 'the next version is not raised with it')
    }
  })
}

test('below the floor, the state machine gets no request, message, tick or leadership', () => {
  const group = oldGroup(5)
  const calls: string[] = []
  for (const { machine } of group.lives) {
    for (const name of ['onRequest', 'onMessage', 'onTick', 'onLeadership', 'withVoucher'])
      machine[name] = () => void calls.push(name)
    machine.wakeAt = () => 0
    machine.onApplied = ({ isLeader, send }) => {
      if (isLeader) calls.push('onApplied as leader')
      send([{ gid: 1, replica: 0 }], { type: 'moveRate', rate: 1 })
    }
  }
  leadBelowFloor(group)
  const replies = [1, 2].map(replica => group.replies.get(group.request(replica, 'read')))
  assert.equal(replies, [
    { type: 'notLeader', leader: null },
    { type: 'notLeader', leader: 1 },
  ])
  const message = { type: 'clusterRules', rules: 7, without: [] } as const
  const from = { gid: 0, replica: 0, incarnation: 'a' }
  group.step(1, { type: 'message', from, message })
  group.life(2).core.vouchFor('read')
  assert.equal(calls, [])
  const ballots = group.life(2).records.map(({ value }) => value && openBatch(value).ballot)
  assert.not(ballots.some(Boolean), 'an earlier release can read what is logged')
  assert.equal([group.status(1).isReady, group.status(2).isReady], [false, false])

  group.pass(1_000, [1, 2])
  assert.ok(calls.includes('onLeadership') && calls.includes('onTick'))
  assert.equal([group.status(1).isReady, group.status(2).isReady], [true, true])
})

test('a replica that reaches no majority stays at its version, and marks nothing', () => {
  const group = oldGroup(4)
  group.campaign(0)
  group.pass(30_000, [0])
  assert.equal([group.status(0).rules.current, group.life(0).core.marked], [4, 4])
})

test('a raise that was lost with its leadership is proposed again, also by the same replica', () => {
  const group = oldGroup(3)
  leadBelowFloor(group)
  // Replica 2 puts its barrier into the slot of the raise, and loses its own raise too.
  elect(group, 2, [0])
  group.settle([0, 2], isRaise)
  passLosing(group, 1_000, isRaise)
  assert.is(group.status(1).role, 'follower')
  elect(group, 1, [0])
  assert.equal(versionsOf(group), [3, 3, 3])
  group.pass(1_000, [0, 1])
  assert.equal(versionsOf(group), [FLOOR_VERSION, FLOOR_VERSION, 3])
})

test('a leader proposes one raise, and none if it inherits one', () => {
  const group = oldGroup(2)
  leadBelowFloor(group)
  group.step(1, { type: 'tick' })
  group.sync(1)
  group.drop(ofType('accept'))
  group.restart(1)
  elect(group, 0, [1])
  group.pass(1_000)
  const raises = group.life(0).records.filter(({ value }) => value && versionIn(value) > 0)
  assert.is(new Set(raises.map(({ slot }) => slot)).size, 1)
})

test('the survivor of a forced recovery at version 0 raises itself, and regains its peers', () => {
  const group = oldGroup(0)
  group.leaveAlone(1)
  group.pass(1_000, [1])
  assert.equal(group.life(1).machine.ranBy, [0, 0])
  assert.is(group.status(1).rules.current, FLOOR_VERSION)
  group.wanted = ALL
  group.request(1, 'c')
  for (const replica of [0, 2]) {
    group.managed.set(replica, { isLearner: true })
    group.restart(replica, true)
  }
  group.pass(30_000)
  assert.is(group.status(1).members.length, 3)
  assert.equal(group.life(2).machine.log, 'abc')
})

test.run()
