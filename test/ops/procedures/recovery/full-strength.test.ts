// The steps that a recovery prints end at full strength, whichever machines are lost. The controller
// and the steps are the real ones; the groups are a model, and the operator types only what it reads.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { strengthSteps } from '../../../../ops/procedures/recovery/full-strength.ts'
import { PAUSED_BY_RECOVERY } from '../../../../server/shardmaster/fleet/merge.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { planRefounding } from '../../../../server/shardmaster/fleet/refound-group.ts'
import { ModelFleet, REPAIR_AFTER } from '../../../server/shardmaster/fleet/model-fleet.ts'
import { printedSteps } from '../../../support/printed-steps.ts'

const test = suite('the steps back to full strength')

/** The machines, then those of the shardmasters and of each group. */
const LAYOUTS = [
  ['a b c', 'a b c', 'a b c'],
  ['a b c d', 'a b c', 'd a b', 'c d a'],
  ['a b c d e', 'a b c', 'c d e', 'e a b'],
  ['a b c d e f', 'a b c', 'd e f', 'a d e'],
  ['a b c d e', 'a b c d e', 'a b c d e'],
] as const

function stepsOf(fleet: ModelFleet, groups = fleet.config.addresses): string {
  const views = fleet.machines
    .filter(({ isUp }) => isUp)
    .flatMap(one => one.replicas.map(({ gid }) => ({ url: urlAt(one, gid), status: {} })))
  const machines = fleet.view().machines.filter(({ state }) => state !== 'retired')
  return strengthSteps({ groups, machines, views, isPaused: fleet.pausedBy !== null }).join('\n')
}

function addMachine(fleet: ModelFleet): void {
  fleet.add(`new${fleet.machines.length}`)
  fleet.run(1)
}

function follow(fleet: ModelFleet, output: string): void {
  for (const { command, times } of printedSteps(output)) {
    const [, joined] = /^shardglass serve --join (\S+)/.exec(command) ?? []
    const [, name] = /^shardctl machine decommission (\S+)$/.exec(command) ?? []
    if (joined !== undefined) {
      for (const place of joined.split(',')) assert.ok(fleet.machine(place.split(':')[0]).isUp)
      for (let left = times; left > 0; left--) addMachine(fleet)
    } else if (name !== undefined) fleet.decommission(name)
    else if (command === 'shardctl repair resume') fleet.pausedBy = null
    else if (command === 'shardctl group grow 0') fleet.growth[0] = true
    else assert.match(command, /^shardctl (machine list|health)$/)
    fleet.run(1)
  }
}

/** What an operator does for one group without a majority. Returns the procedure's name. */
function rescue(fleet: ModelFleet, gid: number): string {
  const { voters } = fleet.groups.get(gid)
  if (voters.some(({ machine }) => machine.isUp)) {
    fleet.recover(gid)
    return gid === 0 ? 'recover the shardmasters' : 'recover a group'
  }
  if (gid !== 0) {
    // The command refuses, and asks for machines, while too few run.
    while (fleet.machines.filter(({ isUp }) => isUp).length < voters.length) addMachine(fleet)
    fleet.beginEmpty(gid, planRefounding(fleet.run(1).inputs(), gid).seats)
    return 'begin empty'
  }
  // Under `serve` no machine can be added without shardmasters, so there may be fewer.
  const founders = fleet.machines.filter(({ isUp }) => isUp).slice(0, voters.length)
  const seats = founders.map(({ id }) => id)
  fleet.beginEmpty(0, seats)
  Object.assign(fleet, { isRebuilt: true, pausedBy: PAUSED_BY_RECOVERY }).elect()
  return 'refound'
}

/** Every choice of machines but none and all. */
function subsetsOf(names: string): readonly string[] {
  const all = names.split(' ')
  return Array.from({ length: 2 ** all.length - 2 }, (_, index) =>
    all.filter((_, at) => (index + 1) & (1 << at)).join(' '),
  )
}

test('after every loss that needs a recovery, the steps of the last one suffice', () => {
  const procedures = new Set()
  for (const [names, ...groups] of LAYOUTS) {
    for (const lost of subsetsOf(names)) {
      const fleet = Object.assign(new ModelFleet(names, ...groups), { serviceCopies: 2 })
      fleet.run(2).kill(lost).run(6)
      const down = [...fleet.groups].filter(([, group]) => fleet.leaderOf(group) === null)
      if (down.length === 0) continue
      for (const [gid] of down) procedures.add(rescue(fleet, gid))
      const output = stepsOf(fleet)
      const context = `${groups.join(' | ')} without ${lost}:\n${output}`
      follow(fleet, output)
      // No step may have to wait for `repair after`.
      fleet.run(REPAIR_AFTER - 30)
      assert.deepEqual(fleet.decision, { standstill: null, work: [], steps: [] }, context)
      for (const [gid, { voters }] of fleet.groups) {
        const running = voters.filter(({ machine }) => machine.isUp)
        assert.equal(running.length, groups[gid].split(' ').length, context)
      }
      for (const { isUp, state } of fleet.machines)
        assert.equal(state, isUp ? 'active' : 'retired', context)
      const services = fleet.machines.flatMap(one => (one.isUp ? one.services : []))
      assert.equal(services.length, 4, context)
    }
  }
  assert.equal(procedures.size, 4)
})

test('the steps name the lost machines, and none that has only not reported yet', () => {
  const fleet = new ModelFleet('a b c d', 'a b c', 'd a b').run(2).kill('a b').run(6)
  fleet.recover(0)
  assert.deepEqual(printedSteps(stepsOf(fleet)), [
    {
      command:
        'shardglass serve --join c:4100,d:4100 --host NEW_HOST --base-port 4100 --data data --secret-file cluster.secret',
      times: 2,
    },
    ...[
      'machine list',
      'repair resume',
      'machine decommission a',
      'machine decommission b',
      'health',
    ].map(words => ({ command: `shardctl ${words}`, times: 1 })),
  ])
})

test('a machine that is back with a new disk is neither replaced nor decommissioned', () => {
  const fleet = new ModelFleet('a b c', 'a b c').run(2).kill('a').run(6)
  fleet.add('a')
  assert.match(stepsOf(fleet.run(1)), /^Repair brings back/)
})

test('a lost machine needs no successor for a group that has left', () => {
  const fleet = new ModelFleet('a b c d', 'a b c', 'a b c', 'd').run(2).kill('d').run(6)
  assert.match(stepsOf(fleet), /on 1 new machine/)
  const { 2: _, ...present } = fleet.config.addresses
  assert.deepEqual(
    printedSteps(stepsOf(fleet, present)).map(({ command }) => command),
    ['shardctl machine list', 'shardctl machine decommission d', 'shardctl health'],
  )
})

test.run()
