// Requests at a leader that steps down voluntarily: a real driver and gateway around a scripted core.

import { ELECTION_TIMEOUT_MIN_MS } from '../../../server/base/limits.ts'
import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../../server/base/contract.ts'
import { DeadlineList } from '../../../server/client/calls/deadline-list.ts'
import { createForwarder } from '../../../server/http/gateway/gateway.ts'
import {
  FINAL,
  MAY_HAVE_RUN,
  type RetryDecision,
} from '../../../server/http/gateway/retry-decision.ts'
import type { StepDownReason } from '../../../server/paxos/event.ts'
import { BEAT, createRig, PEER, type Reply, turns } from '../../support/core/driver-rig.ts'

const test = suite('succession')
const ballot = { round: 1, replica: 0, incarnation: 'aa' }
const OK = { type: 'ok' }
const notLeader = (leader: number | null) => ({ type: 'notLeader', leader })

function decide({
  type,
  leader = null,
}: Reply & { readonly leader?: number | null }): RetryDecision {
  if (type === 'wrongGroup')
    return { type: 'group', config: 1, gid: 2, servers: [], isComing: false }
  if (type === 'unknown') return MAY_HAVE_RUN
  return type === 'notLeader' ? { type: 'leader', leader } : FINAL
}

class Leader {
  readonly rig = createRig()
  private readonly gateway = createForwarder<string, Reply>(
    {
      backend: this.rig.driver,
      peers: { call: async () => OK },
      self: { gid: 1, replica: 0 },
      replicas: () => [0, 1, 2],
      deadlines: new DeadlineList(),
      onFault: error => assert.unreachable(String(error)),
    },
    { decide, mayChange: () => true },
  )

  call(isDirect = true) {
    return this.gateway.call('put', { deadlineMs: 60_000, isDirect })
  }

  stepsDown(reason: StepDownReason, reply: Reply = notLeader(null)): Promise<void> {
    return this.tells({ type: 'steppedDown', ballot, reason }, reply)
  }

  hears(leader: number): Promise<void> {
    this.rig.leader = leader
    const reply = leader === 0 ? OK : notLeader(leader)
    return this.tells({ type: 'leaderChanged', ballot, leader }, reply)
  }

  /** The event comes with the next step, and all requests get this reply from that one on. */
  private tells(event: Event, reply: Reply): Promise<void> {
    const events = [event]
    this.rig.answer = inputs => ({
      events: events.splice(0),
      replies: inputs.flatMap(input => (input.type === 'request' ? [{ id: input.id, reply }] : [])),
    })
    this.rig.driver.deliver(PEER, BEAT)
    return turns()
  }
}

test('no request is refused while new members elect the same leader', async () => {
  const leader = new Leader()
  for (let change = 1; change <= 2; change++) {
    const queued = leader.call()
    await leader.stepsDown('members')
    const later = leader.call()
    await turns()
    await leader.hears(0)
    assert.is(leader.rig.driver.nextLeader, null)
    for (const { reply, tries } of [await queued, await later])
      assert.equal([reply, tries], [OK, 2])
  }
})

test('a listener hears of each new leader', async () => {
  const leader = new Leader()
  const heard: number[] = []
  leader.rig.driver.onLeader(replica => heard.push(replica))
  for (const replica of [2, 0]) await leader.hears(replica)
  assert.equal(heard, [2, 0])
})

test('a write that was in flight stays in doubt when the successor is named', async () => {
  const leader = new Leader()
  const asked = leader.call()
  await leader.stepsDown('handedOver', { type: 'unknown' })
  await leader.hears(2)
  const { reply, isDefinite } = await asked
  assert.equal([reply, isDefinite], [notLeader(2), false])
})

test('a leader that is cut off, unhealthy or preempted keeps no request waiting', async () => {
  for (const reason of ['noQuorum', 'unreachable', 'slowDisk', 'ballot'] as const) {
    const leader = new Leader()
    const asked = leader.call()
    await leader.stepsDown(reason)
    assert.is((await asked).tries, 1, reason)
  }
})

test('a key of another group waits for no leader of this one', async () => {
  const leader = new Leader()
  const asked = leader.call()
  await leader.stepsDown('handedOver', { type: 'wrongGroup' })
  assert.is((await asked).tries, 1)
})

test('a successor that does not come is waited for once', async () => {
  const leader = new Leader()
  const startedAt = performance.now()
  const asked = leader.call()
  await leader.stepsDown('handedOver')
  assert.equal((await asked).reply, notLeader(null))
  assert.ok(performance.now() - startedAt >= ELECTION_TIMEOUT_MIN_MS / 2)
  assert.is((await leader.call()).tries, 1)
})

test('a leader that stops names its successor, also while its store closes', async () => {
  const leader = new Leader()
  const { rig } = leader
  let onFlushed = (): void => {}
  rig.flushStore = () =>
    new Promise(resolve => {
      onFlushed = resolve
    })
  const replies: (Reply | null)[] = []
  void leader.call().then(({ reply }) => replies.push(reply))
  const stopped = rig.driver.stop({ graceMs: 5_000 })
  await leader.stepsDown('handedOver')
  assert.not(rig.effects.includes('flush store'), 'its vote may be needed')
  await leader.hears(1)
  assert.equal(replies, [notLeader(1)])
  assert.is(rig.effects.at(-1), 'flush store')
  assert.equal((await leader.call()).reply, notLeader(1))
  assert.equal((await leader.call(false)).reply, OK, 'passed on')
  onFlushed()
  await stopped
})

test.run()
