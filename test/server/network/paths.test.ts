import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Paths, relaysBetween } from '../../../server/network/paths.ts'

const test = suite('the choice of a path')

/** `delayOf` gives the ms that a probe takes, or null if it is lost. */
function rig(delayOf: (relay: string | null, now: number) => number | null, relays = ['a', 'b']) {
  const timers = []
  const state = { now: 0, probes: 0, changes: [], isUsed: true }
  const after = (ms, run) => timers.push({ at: state.now + ms, run })
  const paths = new Paths({
    relaysFor: () => relays,
    probe(_, relay, done) {
      const ms = delayOf(relay, state.now)
      state.probes += 1
      after(ms ?? 1_500, () => done(ms !== null))
    },
    responseMs: () => 150,
    isUsed: () => state.isUsed,
    onChange: (_, relay) => state.changes.push(relay),
    after,
    nowMs: () => state.now,
  })
  /** Reports silence for as long as the current path loses probes, and once at first. */
  const runUntil = (end: number): void => {
    for (; state.now < end; state.now += 1) {
      if (state.now === 0 || delayOf(paths.relayOf('peer'), state.now) === null)
        paths.onSilent('peer')
      for (const { at, run } of timers) if (at === state.now) run()
    }
  }
  return { state, runUntil }
}

test('a peer behind a broken link is relayed, and direct again once the link has healed', () => {
  const { state, runUntil } = rig((relay, now) => (relay !== null || now > 5_000 ? 2 : null))
  runUntil(300)
  assert.equal(state.changes, ['a'])
  runUntil(9_000)
  assert.equal(state.changes, ['a', null])
  const { probes } = state
  runUntil(20_000)
  assert.is(state.probes, probes)
})

test('a peer that is stalled, distant or just starting is not relayed', () => {
  const stalled = (_, now) => Math.max(2, 900 - now)
  const distant = relay => (relay === null ? 700 : 450)
  const starting = (_, now) => (now < 50 ? null : 2)
  for (const delayOf of [stalled, distant, starting]) {
    const { state, runUntil } = rig(delayOf)
    runUntil(5_000)
    assert.equal(state.changes, [])
  }
})

test('a dead peer costs less than one probe a second', () => {
  const { state, runUntil } = rig(() => null, [...'abcdefgh'])
  runUntil(60_000)
  assert.equal(state.changes, [])
  assert.ok(state.probes < 60, `${state.probes} probes`)
})

test('a relay that fails is replaced, even by the last of many', () => {
  const delayOf = (relay, now) => (relay === (now < 1_000 ? 'a' : 'h') ? 2 : null)
  const { state, runUntil } = rig(delayOf, [...'abcdefgh'])
  runUntil(10_000)
  assert.equal(state.changes, ['a', 'h'])
})

test('a flapping link does not get the traffic back, and an unused relay is given up', () => {
  const { state, runUntil } = rig((relay, now) => (relay !== null || now % 1_500 > 700 ? 2 : null))
  runUntil(20_000)
  assert.equal(state.changes, ['a'])
  state.isUsed = false
  runUntil(23_000)
  assert.is(state.changes[1], null)
})

test('relays come from both groups first, and are never an end or a removed replica', () => {
  const groups = [['m'], ['a1', 'a2', '', 'a3'], ['b1', 'b2', 'b3']]
  assert.equal(relaysBetween({ self: 'a1', peer: 'b2' }, groups), ['b1', 'a2', 'b3', 'a3', 'm'])
})

test.run()
