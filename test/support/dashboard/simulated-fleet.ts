// A made-up view of the fleet: healthy machines m1, m2, … in three zones. The first three hold the
// shardmasters and groups 1 and 2, and m1 also the services.

import type { FleetView, MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { fleetSources } from '../../../server/telemetry/metrics/fleet-metrics.ts'
import { NamedCounts } from '../../../server/telemetry/metrics/named-counts.ts'

export const FLEET_NOW = 1_700_000_000_000

export function machineOf(number: number): MachineView {
  const gids = number <= 3 ? [0, 1, 2] : []
  const replicas = gids.map(gid => ({ gid, replica: number - 1, since: 0 }))
  const services = number === 1 ? (['archive', 'dashboard'] as const) : []
  return {
    ...{ name: `m${number}`, host: `m${number}.example`, basePort: 4100, zone: `z${number % 3}` },
    ...{ id: String(number).padStart(16, '0'), state: 'active', isFilled: true, successor: null },
    ...{ drainedUntil: 0, services, epoch: 0, revision: 1, silentMs: 300 },
    replicas: replicas.map(one => ({ ...one, order: 'run', founders: null })),
    last: {
      replicas: replicas.map(one => ({ ...one, state: 'running', uncleanExits: 0, observed: {} })),
      services: services.map(service => ({ service, isRunning: true, uncleanExits: 0 })),
      ...{ freeBytes: 60 * 2 ** 30, totalBytes: 100 * 2 ** 30, clockOffsetMs: -3 },
      ...{ certificateEnd: FLEET_NOW + 300 * 86_400_000, version: '0.4.0' },
    },
  }
}

/** `changes` holds fields of machines, by name. */
export function fleetOf(count: number, fields = {}, changes = {}): FleetView {
  const machines = Array.from({ length: count }, (_, index) => machineOf(index + 1))
  return {
    ...{ revision: count, repairAfterMs: 300_000, pausedBy: null, standstill: null },
    ...{ work: [], applicants: [], history: [], ...fields },
    machines: machines.map(one => ({ ...one, ...changes[one.name] })),
  }
}

/** What the shardmasters' leader exports about this fleet: series without the prefix → value. */
export function fleetGauges(fleet: FleetView | null, config = null): Record<string, number> {
  const sources = Object.entries(
    fleetSources(
      () => fleet,
      new NamedCounts(),
      () => config,
    ),
  )
  return Object.fromEntries(
    sources.flatMap(([name, source]) => {
      const read = source()
      if (typeof read === 'number') return [[name, read]]
      return [...read].map(({ labels, value }) => {
        const pairs = Object.entries(labels).map(([label, text]) => `${label}="${text}"`)
        return [`${name}{${pairs}}`, value]
      })
    }),
  )
}

/** A hundred machines in the middle of a repair, with every kind of trouble. */
export function troubledFleet(): FleetView {
  const last = (number: number, fields) => ({ last: { ...machineOf(number).last, ...fields } })
  const reason = 'replica 1/1 has been down for 300 s, so m4 replaces m2'
  const entry = { revision: 101, slot: 77, at: FLEET_NOW - 9_000, op: 'place', purpose: 'repair' }
  return fleetOf(
    100,
    {
      work: [
        { purpose: 'repair', state: 'running', gid: 1, reason: 'group 1 is copied to m4' },
        { purpose: 'repair', state: 'waiting', gid: 2, reason: 'group 2 waits for a free machine' },
      ],
      applicants: [{ name: 'm9', id: machineOf(9).id, state: 'refused', reason: 'm9 is retired' }],
      history: [
        { ...entry, actor: 'controller', reason },
        {
          ...entry,
          revision: 100,
          op: 'drain',
          purpose: null,
          actor: 'ann',
          reason: 'm5 is drained',
        },
      ],
    },
    {
      m2: { silentMs: 310_000 },
      m5: { drainedUntil: FLEET_NOW + 600_000 },
      m6: { state: 'decommissioning' },
      m7: last(7, { freeBytes: 2 ** 30, keptDirectories: 1, clockOffsetMs: 42_000 }),
      m8: last(8, { certificateEnd: FLEET_NOW + 86_400_000 }),
      m9: { state: 'retired', last: null },
    },
  )
}
