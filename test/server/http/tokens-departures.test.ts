import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FRONTS_STAY_MS, frontsNeededUntil } from '../../../server/base/tokens.ts'
import { hasDeparted } from '../../../server/http/tokens/departures.ts'
import { Roster } from '../../../server/http/tokens/roster.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'

const test = suite('the processes that a change of the tokens waits for')

function machine(name: string, state: string, more = {}) {
  return { name, host: name, basePort: 4000, state, replicas: [], services: [], ...more }
}

const dashboardOn = (host: string) => `dashboard ${urlAt({ host, basePort: 4000 }, 'dashboard')}`
const MEMBERS = { 1: ['https://a:4101', '', 'https://b:4101'] }
const REGISTRY = {
  lastGid: 2,
  machines: [
    machine('a', 'active', { services: ['dashboard'] }),
    machine('a', 'retired'),
    machine('b', 'decommissioning', { replicas: [{ gid: 1, replica: 3, order: 'run' }] }),
    machine('c', 'retired'),
  ],
}

test('a silent process is waited for unless the cluster has taken it out', () => {
  for (const [process, isAwaited, what] of [
    ['1/0', true, 'a member'],
    ['1/1', false, 'a removed replica'],
    ['1/4', false, 'a removed replica with the highest id'],
    ['1/3', true, 'a replica that votes until its successor does'],
    ['2/0', false, 'a group that the controller has stopped'],
    ['3/0', true, 'a group that has not joined'],
    ['agent a', true, 'a machine with a new disk'],
    ['agent b', true, 'a machine that is being decommissioned'],
    ['agent c', false, 'a retired machine'],
    ['agent d', true, 'a machine that is not admitted'],
    [dashboardOn('a'), true, 'the dashboard'],
    [dashboardOn('b'), false, 'a dashboard that has moved'],
    [dashboardOn('d'), true, 'a dashboard without an agent'],
    ['archive', true, 'the archive'],
  ]) {
    const roster = new Roster(
      { revision: 1 },
      () => MEMBERS,
      one => hasDeparted(one, MEMBERS, REGISTRY),
    )
    const listed = (kind: string) => roster.delivery(1)[kind].some(one => one.startsWith(process))
    roster.report({ process, position: null, isSaved: true })
    assert.is(listed('unconfirmed'), isAwaited, what)
    roster.report({ process, position: roster.position, isSaved: true })
    assert.ok(listed('confirmed'), what)
  }
})

test("a machine's front is waited for until a while after the last keyspace token", () => {
  const front = (host: string) => `front ${urlAt({ host, basePort: 4000 }, 'front')}`
  const departed = (hasFronts: boolean) =>
    [...'acd'].map(host => hasDeparted(front(host), MEMBERS, REGISTRY, () => hasFronts))
  assert.equal(departed(true), [false, true, null])
  assert.equal(departed(false), [true, true, null])
  const token = { role: 'keyspace' }
  for (const [entries, until] of [
    [[{ role: 'admin' }], 0],
    [[token, { ...token, revoked: { at: 5 } }], Number.POSITIVE_INFINITY],
    [[{ ...token, expiresAt: 9, revoked: { at: 5 } }], 5 + FRONTS_STAY_MS],
    [[{ ...token, expiresAt: 3, revoked: { at: 5 } }], 3 + FRONTS_STAY_MS],
  ])
    assert.is(frontsNeededUntil(entries), until)
})

test('the names from before a change of address are not waited for', () => {
  let machines = []
  const roster = new Roster(
    { revision: 1 },
    () => ({}),
    one => hasDeparted(one, {}, { lastGid: 0, machines }),
  )
  const names = ['agent old', dashboardOn('old')]
  for (const process of names) roster.report({ process, position: null, isSaved: true })
  machines = [machine('old', 'active', { services: ['dashboard'] })]
  roster.onFleetChanged()
  assert.equal(roster.delivery(1).unconfirmed, names)
  machines = [machine('new', 'active', { services: ['dashboard'] })]
  assert.equal(roster.delivery(1).unconfirmed, [])
})

test.run()
