// Records for the machines that only the configuration's seats still name after a rebuild, so that
// the controller can replace those that never report again. Any record from an agent is newer.
//
// A seat's URL gives its machine's base port if the group's port index is known, and the reverse.

import type { Rules } from '../../base/rules.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import { type Config, placesOf } from '../config/config.ts'
import { GROUP_PORTS, portOf } from './ports.ts'
import type { AssignedReplica, MachineRecord } from './registry.ts'
import type { Scene } from './step-effects.ts'

type Seat = {
  readonly gid: number
  readonly replica: number
  readonly id: string
  readonly host: string
  readonly port: number
}

const UNKNOWN_MACHINE = {
  ...{ zone: '', isFilled: false, successor: null, drainedUntil: 0, epoch: 0, revision: 0 },
  state: 'active',
  replicas: [],
  services: [],
} as const

/** `learned`: a record that is about to enter the registry. */
export function seatedStrangers(
  { latest, fleet }: Scene,
  { recordsPorts }: Rules,
  learned?: MachineRecord,
): readonly MachineRecord[] {
  const seats = seatsIn(latest).filter(({ gid }) => recordsPorts || gid <= GROUP_PORTS)
  const indexes = portIndexesOf(seats, [...fleet.registry.machines, ...(learned ? [learned] : [])])
  const records = new Map<string, MachineRecord>()
  for (const { gid, replica, id, host, port } of seats) {
    const portIndex = indexes.get(gid)
    const isKnown = id === learned?.id || fleet.get(id) || fleet.isRetired(id)
    if (portIndex === undefined || isKnown) continue
    const basePort = port - offsetOf(portIndex)
    if (basePort < 1) continue
    const address = { name: `${host}:${basePort}`, host: host.replace(/^\[|\]$/g, ''), basePort }
    const record = records.get(id) ?? { ...address, id, ...UNKNOWN_MACHINE }
    const recorded = gid > GROUP_PORTS && { portIndex }
    const entry: AssignedReplica = {
      gid,
      replica,
      since: 0,
      order: 'run',
      founders: null,
      ...recorded,
    }
    records.set(id, { ...record, replicas: [...record.replicas, entry] })
  }
  return [...records.values()]
}

/** Leaves out the groups that have left, whose seats may name machines that are long gone. */
function seatsIn(latest: Config): readonly Seat[] {
  const seated = Object.entries(latest.seats ?? {}).filter(
    ([key]) => key === '0' || key in latest.groups,
  )
  return seated.flatMap(([key, ids]) =>
    ids.flatMap((id, replica) => {
      const gid = Number(key)
      const url = parseBaseUrl(placesOf(latest, gid)?.[replica] ?? '')?.url ?? ''
      const [, host, port] = /^https:\/\/(.+):(\d+)$/.exec(url) ?? []
      return id === '' || host === undefined ? [] : { gid, replica, id, host, port: Number(port) }
    }),
  )
}

/** Gid → port index, as far as the seats and the known machines determine it. */
function portIndexesOf(
  seats: readonly Seat[],
  known: readonly MachineRecord[],
): ReadonlyMap<number, number> {
  const bases = new Map(known.map(({ id, basePort }) => [id, basePort]))
  const indexes = new Map(seats.flatMap(({ gid }) => (gid <= GROUP_PORTS ? [[gid, gid]] : [])))
  for (let found = -1; found < bases.size + indexes.size;) {
    found = bases.size + indexes.size
    for (const { gid, id, port } of seats) {
      const [base, index] = [bases.get(id), indexes.get(gid)]
      if (base === undefined && index !== undefined) bases.set(id, port - offsetOf(index))
      if (base === undefined || index !== undefined) continue
      const derived = port - base - offsetOf(1) + 1
      if (derived >= 1 && derived <= GROUP_PORTS) indexes.set(gid, derived)
    }
  }
  return indexes
}

function offsetOf(portIndex: number): number {
  return portOf({ basePort: 0 }, portIndex)
}
