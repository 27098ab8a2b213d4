// Each state that an operator begins ends whole, by its expiry or its undo, and can begin again.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Readiness } from '../../ops/machine/agent/readiness/readiness.ts'
import { DRAIN_MS_HEADER, leaderRoutes } from '../../server/http/routes/leader-routes.ts'
import { LeaderPlacement } from '../../server/runtime/leader-placement.ts'
import { Shardmasters } from '../server/shardmaster/fleet/agents.ts'
import { KvNode, TOKENS } from '../support/http/kv-node.ts'

const test = suite('temporary states')
const PERIOD_MS = 10_000

/** A leader behind its routes. The state shows in its status, and in that it gives up leading. */
function replicaDrain(headers, end) {
  let nowMs = 0
  let handOvers = 0
  const status = () => ({ role: 'leader', members: [{ lagSlots: 0, silentMicros: 0 }] })
  const placement = new LeaderPlacement({ status, handOver: () => handOvers++ }, nowMs)
  const node = new KvNode({
    moreRoutes: leaderRoutes(),
    drain: forMs => placement.drain(forMs, nowMs),
  })
  const post = (path, more) => node.request('POST', path, { token: TOKENS.admin, ...more })
  const signs = () => {
    const before = handOvers
    placement.check(nowMs)
    return [placement.isDraining(nowMs), handOvers > before]
  }
  const pass = ms => {
    nowMs += ms
  }
  return {
    begin: () => post('/v1/drain', { headers }),
    end: () => end({ post, pass }),
    pass,
    signs,
  }
}

/** Four machines, with group 1 on three. Without `undo`, the state expires. */
function inRegistry(action, undo, signsIn) {
  const masters = new Shardmasters()
  const agents = masters.admit(4)
  masters.seat(1, agents.slice(0, 3))
  const pass = ms => masters.run(ms / 1000, agents)
  const act = one => assert.is(masters.act(one).type, 'actionResult')
  const end = () => (undo === null ? pass(1_000) : act(undo))
  return { begin: () => act(action), end, pass, signs: () => signsIn(masters) }
}

const isWithheld = masters =>
  masters.act({ op: 'addGroup', gid: 2, size: 4 }, true).type === 'refused'
const drainSigns = masters => [
  masters.view().machines[0].drainedUntil > masters.wallMs,
  isWithheld(masters),
]

/** An override ends when the group that it waives has come back. */
function override() {
  let problem = 'has no leader'
  const record = { replicas: [{ gid: 1, since: 0, order: 'run' }], services: [] }
  const facts = () => ({
    state: { assignment: { record }, unlisted: [], refusal: null },
    ordersProblem: null,
    isApiServed: true,
    problemOf: () => problem,
  })
  let readiness = new Readiness(facts, () => undefined)
  const begin = () => {
    problem = 'has no leader'
    // Only a machine that has not been ready since its start waits for a group.
    readiness = new Readiness(facts, () => undefined)
    readiness.override([1], 'ada')
  }
  const end = () => {
    problem = null
    readiness.check()
    problem = 'has no leader'
  }
  return {
    begin,
    end,
    pass: () => undefined,
    signs: () => [readiness.report().isOverridden === true],
  }
}

const TIMED = { [DRAIN_MS_HEADER]: String(PERIOD_MS) }
const DRAIN = { op: 'drain', name: 'm1', forMs: PERIOD_MS }
const undoDrain = ({ post }) => post('/v1/drain/undo')

const STATES = {
  'a drain of a replica, by its expiry': () => replicaDrain(TIMED, ({ pass }) => pass(1_000)),
  'a drain of a replica, by its undo': () => replicaDrain(TIMED, undoDrain),
  'a drain without a period, by its undo': () => replicaDrain({}, undoDrain),
  'a drain of a machine, by its expiry': () => inRegistry(DRAIN, null, drainSigns),
  'a drain of a machine, by its undo': () => inRegistry(DRAIN, { ...DRAIN, forMs: 0 }, drainSigns),
  'a decommission, by its undo': () =>
    inRegistry({ op: 'decommission', name: 'm1' }, { op: 'recommission', name: 'm1' }, masters => [
      masters.view().machines[0].state !== 'active',
      masters.view().barred !== undefined,
      isWithheld(masters),
    ]),
  'a pause, by resume': () =>
    inRegistry({ op: 'pause' }, { op: 'resume' }, masters => [
      masters.view().pausedBy !== null,
      masters.pass(1).view().standstill !== null,
    ]),
  'the balancer, by off': () =>
    inRegistry({ op: 'balancer', isOn: true }, { op: 'balancer', isOn: false }, masters => [
      masters.view().balancer.isOn,
    ]),
  'an override, by the return of its group': override,
}

for (const [name, start] of Object.entries(STATES)) {
  test(`${name}: it lasts until then, ends whole, and can begin again`, async () => {
    const { begin, end, pass, signs } = start()
    const assertSigns = (holds, when) => assert.equal([...new Set(signs())], [holds], when)
    assertSigns(false, 'at first')
    for (const round of ['first', 'second']) {
      await begin()
      pass(PERIOD_MS - 1_000)
      assertSigns(true, `before the ${round} end`)
      await end()
      assertSigns(false, `after the ${round} end`)
    }
  })
}

test('a period that is no whole number above 0 is refused', async () => {
  for (const period of ['0', '-1', '1.5', '10s', '9'.repeat(16)]) {
    const { begin, signs } = replicaDrain({ [DRAIN_MS_HEADER]: period })
    assert.equal([(await begin()).status, signs()], [400, [false, false]], period)
  }
})

test.run()
