// Each state that the controller does not leave by itself: the health check names a command, and
// that command ends the state. The controller is the real one, on a model of the groups.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { roleOf } from '../../../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor } from '../../../../ops/monitoring/health/monitor.ts'
import { verdictText } from '../../../../ops/monitoring/health/verdict-text.ts'
import { corrected } from '../../../../ops/monitoring/health/witnesses.ts'
import { urlAt } from '../../../../server/shardmaster/fleet/ports.ts'
import { ModelFleet, REPAIR_AFTER } from '../../../server/shardmaster/fleet/model-fleet.ts'
import { fleetGauges } from '../../../support/dashboard/simulated-fleet.ts'
import { simulatedScrape } from '../../../support/dashboard/simulated-metrics.ts'
import { MASTERS, simulated } from '../../../support/dashboard/simulated-nodes.ts'

const test = suite('states that need an operator')
const LONG = 3 * REPAIR_AFTER
const three = () => new ModelFleet('a b c', 'a b c', 'a b c').run(5)
const four = () => new ModelFleet('a b c d', 'a b c', 'd a b', 'c d a').run(5)

/** The text of `shardctl health`. Only the leader's metrics on the fleet show that anything is wrong. */
function healthOf(fleet: ModelFleet, gauges = {}): string {
  const cluster = simulated(16, 2)
  const view = fleet.view()
  cluster.metrics.set(MASTERS[0], { ...fleetGauges(view), ...gauges })
  const scraped = [...cluster.statuses].map(([url, { gid, replica }]) => {
    const target = { url, gid, replica, role: roleOf(gid), name: url }
    return { ...target, ...simulatedScrape(cluster, target) }
  })
  const monitor = new HealthMonitor()
  const verdicts = [1, 2, 3, 4, 5, 6].map(count => monitor.observe(count * 5_000, scraped))
  const witnesses = { scraped, fullCpus: [], fleet: [], controller: view, agents: [], waiting: [] }
  return verdictText(corrected(verdicts.at(-1), witnesses))
}

function withMachines(fleet: ModelFleet, names: string): ModelFleet {
  for (const name of names.split(' ')) fleet.add(name)
  return fleet.run(1)
}

/** Gives group 1 these machines, as `shardctl members` does. */
function setMembers(fleet: ModelFleet, names: string): void {
  const machines = names.split(' ').map(name => fleet.machine(name))
  const servers = machines.map(one => (one ? urlAt(one, 1) : ''))
  fleet.place({ gid: 1, servers, seats: machines.map(one => one?.id ?? '') })
}

const STATES = {
  'a pause': {
    enter: () => Object.assign(four().kill('d'), { pausedBy: 'ann' }),
    advice: /is paused.* Run shardctl repair resume/,
    end: fleet => Object.assign(fleet, { pausedBy: null }),
  },
  'an unfinished restore': {
    enter: () => {
      const fleet = four()
      fleet.config.restore = { phase: 'loading' }
      return fleet
    },
    gauges: { restore_in_progress: 1 },
    advice: /shardctl restore --abandon/,
    end: fleet => Object.assign(fleet.config, { restore: undefined }),
  },
  'shardmasters that have lost data': {
    enter: () => Object.assign(four(), { obstacle: 'data is missing: run shardctl recover 0' }),
    advice: /stands still.* run shardctl recover 0/,
    end: fleet => Object.assign(fleet, { obstacle: null }),
  },
  'the silence of half of the machines': {
    enter: () => new ModelFleet('a b c d', 'a b c', 'a b d').run(5).kill('c d'),
    advice: /stands still.* \(c, d\).* add a machine and run shardctl machine decommission NAME/,
    end: fleet => withMachines(fleet, 'e f').decommission('c').decommission('d'),
  },
  'a group without a majority': {
    enter: () => new ModelFleet('a b c d e', 'a b c', 'c d e').run(5).kill('d e'),
    advice: /blocked.* run shardctl recover 1/,
    end: fleet => fleet.recover(1),
  },
  'a repair without a machine to spare': {
    enter: () => three().kill('c'),
    advice: /blocked.* add a machine with shardglass serve/,
    end: fleet => fleet.add('d'),
  },
  'a repair without room': {
    enter: () => {
      const fleet = three().kill('c')
      fleet.add('d', { freeBytes: 2 ** 30 })
      return fleet
    },
    advice: /blocked.* free some space, or add a machine with shardglass serve/,
    end: fleet => fleet.add('e'),
  },
  'growth without room': {
    enter: () => {
      const fleet = Object.assign(new ModelFleet('a b c', 'a b c', 'a'), { growth: { 1: true } })
      fleet.machine('c').freeBytes = 0
      return fleet
    },
    advice: /blocked.* free some space, or add a machine with shardglass serve/,
    end: fleet => fleet.add('d'),
  },
  'a service without a machine': {
    enter: () => {
      const fleet = new ModelFleet('d a b c', 'a b c').run(5).kill('d')
      for (const machine of fleet.machines) machine.freeBytes = 0
      return fleet
    },
    advice: /no machine can take the dashboard: add a machine with shardglass serve/,
    end: fleet => fleet.add('e'),
  },
  'a move without a free replica id': {
    enter: () => {
      const fleet = new ModelFleet('a b c d e f g h i j', 'a b c', 'a b c d e f g h i').run(5)
      fleet.machine('j').isFilled = false
      return fleet.decommission('i')
    },
    advice: /cannot finish.* run shardctl members remove/,
    end: fleet => setMembers(fleet, 'a b c d e f g h'),
  },
  'the decommission of the only replica of a group': {
    enter: () => {
      const fleet = new ModelFleet('a b c d', 'a b c', 'd').run(5)
      fleet.machine('d').state = 'decommissioning'
      return fleet
    },
    advice: /cannot finish.* move it with shardctl members/,
    end: fleet => setMembers(fleet, '- a'),
  },
  'a group that has left, and then lost its majority': {
    enter: () => {
      const fleet = new ModelFleet('a b c d e', 'a b c', 'a b c', 'c d e').run(5).kill('d e')
      fleet.config.groups = { 1: fleet.config.groups[1] }
      return fleet.decommission('d').decommission('e')
    },
    advice: /cannot finish.* run shardctl abandon 2/,
    end: fleet => Object.assign(fleet.config, { abandoned: { 2: fleet.config.num } }),
  },
}

for (const [state, { enter, gauges, advice, end }] of Object.entries(STATES)) {
  test(`health names the command that ends ${state}`, () => {
    const fleet = enter().run(LONG)
    const { standstill, work } = fleet.decision
    assert.ok(standstill !== null || work.some(one => one.state === 'blocked'))
    assert.match(healthOf(fleet, gauges), advice)
    end(fleet)
    assert.deepEqual(fleet.run(LONG).decision, { standstill: null, work: [], steps: [] })
    assert.ok(fleet.machines.every(({ state }) => state !== 'decommissioning'))
    assert.doesNotMatch(healthOf(fleet), /controller|blocked/i)
  })
}

test('the controller never advises to start a machine, which a recovery may have given up', () => {
  for (const { enter } of Object.values(STATES)) {
    const { standstill, work } = enter().run(LONG).decision
    assert.doesNotMatch([standstill, ...work.map(({ reason }) => reason)].join('\n'), /\bstart\b/)
  }
})

test.run()
