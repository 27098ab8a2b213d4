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
