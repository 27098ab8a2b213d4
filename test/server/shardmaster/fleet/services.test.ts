// The controller keeps two copies of the archive and of the dashboard.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { previewDecommission } from '../../../../server/shardmaster/fleet/previews.ts'
import { ModelFleet, REPAIR_AFTER } from './model-fleet.ts'

const test = suite('the copies of services')

function doubled(names = 'a b c d e', members = 'a b c') {
  const fleet = new ModelFleet(names, members)
  fleet.serviceCopies = 2
  return fleet.run(2)
}

function hosts({ machines }) {
  const [archives, dashboards] = ['archive', 'dashboard'].map(service =>
    machines.flatMap(({ name, services }) => (services.includes(service) ? name : [])).join(' '),
  )
  assert.is(archives, dashboards)
  return archives
}

test('the second copy starts at once, in another zone, and one machine rests with one', () => {
  assert.is(hosts(doubled('a@1 b@2 c@3 d@1')), 'a b')
  const alone = doubled('a', 'a')
  assert.equal([hosts(alone), alone.decision.work], ['a', []])
})

test('a dead copy is replaced after `repair after`, and the survivor stays', () => {
  const fleet = doubled()
  fleet.machine('a').isUp = false
  assert.is(hosts(fleet.run(REPAIR_AFTER - 1)), 'a d')
  assert.is(hosts(fleet.run(2)), 'd e')
})

test('a decommission keeps the last complete copy until a successor has its history', () => {
  const fleet = doubled()
  for (const machine of fleet.machines) machine.isFilling = true
  const leaving = fleet.machine('a')
  leaving.state = 'decommissioning'
  assert.is(hosts(fleet.run(3 * REPAIR_AFTER)), 'a d e')
  leaving.isUp = false
  assert.is(hosts(fleet.run(10)), 'a d e', 'a reboot')
  leaving.isUp = true
  fleet.machine('d').isFilling = false
  assert.is(hosts(fleet.run(10)), 'a d e')
  fleet.machine('e').isFilling = false
  assert.equal([hosts(fleet.run(5)), leaving.state], ['d e', 'retired'])
})

test('the decommission of a dead machine waits for no copy', () => {
  const fleet = doubled()
  fleet.machine('a').isUp = false
  fleet.run(10).machine('a').state = 'decommissioning'
  assert.is(hosts(fleet.run(1)), 'd e')
})

test('copies in one zone spread to a new zone, through a third copy', () => {
  const fleet = doubled('a@1 b@1 c@1')
  const added = fleet.add('d@2', { isFilling: true })
  assert.is(hosts(fleet.run(10)), 'a b d')
  added.isFilling = false
  assert.is(hosts(fleet.run(2)), 'a d')
  assert.is(fleet.run(100).taken('serve').length, 6)
})

/** Both copies are on d and e, which are half of the machines with voters. */
function apart() {
  const fleet = new ModelFleet('d e a b', 'a b d', 'a b e')
  fleet.serviceCopies = 2
  fleet.machine('e').services = ['archive', 'dashboard']
  return fleet.run(2)
}

const STANDSTILLS = {
  'half of the machines are silent': () => {},
  'it is paused': fleet => Object.assign(fleet, { pausedBy: 'ann' }),
  'a restore is unfinished': fleet =>
    Object.assign(fleet.config, { restore: { phase: 'loading' } }),
}

for (const [when, begin] of Object.entries(STANDSTILLS)) {
  test(`a survivor stands in for two lost copies, and none is removed, while ${when}`, () => {
    const fleet = apart().kill('d e')
    begin(fleet)
    assert.is(hosts(fleet.run(19)), 'd e')
    assert.is(hosts(fleet.run(1)), 'd e a')
    assert.is(hosts(fleet.run(5 * REPAIR_AFTER)), 'd e a')
    assert.ok(fleet.decision.standstill)
  })
}

test('a stand-in does not wait for `repair after`, and leaves once the others have its history', () => {
  const fleet = doubled().kill('a d')
  assert.is(hosts(fleet.run(20)), 'a d e')
  assert.is(fleet.decision.standstill, null)
  for (const name of ['a', 'd']) Object.assign(fleet.machine(name), { isUp: true, isFilling: true })
  assert.is(hosts(fleet.run(5 * REPAIR_AFTER)), 'a d e')
  for (const name of ['a', 'd']) fleet.machine(name).isFilling = false
  assert.is(hosts(fleet.run(2)), 'a d')
})

test('a stand-in starts if rebuilt shardmasters know of no copy', () => {
  const fleet = apart().kill('d e')
  for (const machine of fleet.machines) machine.services = []
  fleet.recover(0)
  assert.is(hosts(fleet.run(30)), 'a')
})

test('no stand-in starts while a copy responds, or where it would end the only copy', () => {
  const paused = Object.assign(apart().kill('d'), { pausedBy: 'ann' })
  assert.is(hosts(paused.run(5 * REPAIR_AFTER)), 'd e')
  const old = new ModelFleet('d e a b', 'a b d', 'a b e').run(2).kill('d e')
  assert.is(hosts(old.run(5 * REPAIR_AFTER)), 'd')
})

test('the preview of a decommission says that only a silent archive loses traces', () => {
  const fleet = doubled()
  const effects = () => previewDecommission(fleet.inputs(), 'a').effects.join('\n')
  assert.match(effects(), /the archive .* with its history$/m)
  fleet.machine('a').isUp = false
  fleet.run(10)
  assert.match(effects(), /the archive .* except for the ordinary traces/)
  assert.match(effects(), /the dashboard .* with its history$/m)
})

test.run()
