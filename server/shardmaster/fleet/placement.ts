// Chooses the machine for a replica: never one that has a replica of the group, with room for the
// data, in the zone that the group uses least, and then with the fewest replicas.

import { type Machine, runs, type Survey } from './controller-survey.ts'
import { runningAt } from './ports.ts'

/** Space that must stay free after a copy: twice a node's default disk reserve. */
const RESERVE_BYTES = 512 * 1024 * 1024
/** A store and its log take more space than the keys and values in them. */
const BYTES_PER_STORED_BYTE = 2

export type Need = {
  readonly gid: number
  /** Null if the group has none yet. */
  readonly portIndex: number | null
  readonly bytes: number
  /** The machines of the group's other replicas. */
  readonly staying: readonly Machine[]
  /** Narrows the choice further. */
  readonly accepts?: (machine: Machine) => boolean
}

export class Placement {
  /** The machines that can take replicas, by zone. */
  private readonly zones: ReadonlyMap<string, readonly Machine[]>

  constructor({ machines }: Survey) {
    const available = [...machines.values()].filter(isAvailable)
    this.zones = Map.groupBy(available, ({ record }) => record.zone)
  }

  get machines(): readonly Machine[] {
    return [...this.zones.values()].flat()
  }

  /** Whether some zone has machines, and fewer than `count` of these. */
  hasZoneBelow(count: number, staying: readonly Machine[]): boolean {
    for (const zone of this.zones.keys()) if (sharing(zone, staying) < count) return true
    return false
  }

  /** The best machine, which may be receiving another copy; null if none fits. */
  choose(need: Need): Machine | null {
    let best: Machine | null = null
    for (const machines of this.zones.values()) {
      for (const machine of machines) {
        if (best !== null && compare(machine, best, need.staying) >= 0) continue
        if (fits(machine, need)) best = machine
      }
    }
    return best
  }
}

export function isAvailable({ record, report, isDrained }: Machine): boolean {
  return record.state === 'active' && report !== null && !isDrained
}

export function fits(machine: Machine, need: Need): boolean {
  const { gid, portIndex, bytes, staying, accepts } = need
  // A readmitted machine, or a folder that starts late, may bring another group with this port.
  if (runningAt(machine.record, portIndex) !== undefined) return false
  const isTaken =
    runs(machine.record, gid) || staying.some(({ address }) => address === machine.address)
  return isAvailable(machine) && !isTaken && hasRoom(machine, bytes) && accepts?.(machine) !== false
}

export function hasRoom({ report }: Machine, bytes: number): boolean {
  if (report === null) return false
  const reserve = Math.min(RESERVE_BYTES, report.totalBytes / 4)
  return report.freeBytes >= reserve + bytes * BYTES_PER_STORED_BYTE
}

/** How many of the machines are in the zone. Machines without a zone share none. */
export function sharing(zone: string, machines: readonly Machine[]): number {
  return zone === '' ? 0 : machines.filter(({ record }) => record.zone === zone).length
}

function compare(one: Machine, other: Machine, staying: readonly Machine[]): number {
  return (
    sharing(one.record.zone, staying) - sharing(other.record.zone, staying) ||
    Number(one.isReceiving) - Number(other.isReceiving) ||
    one.load - other.load ||
    (one.record.name < other.record.name ? -1 : 1)
  )
}

/** Why no machine fits, and what to do about it. */
export function whyNoMachine(placement: Placement, need: Need): string {
  const isSpace = placement.machines.some(
    machine => !runs(machine.record, need.gid) && !hasRoom(machine, need.bytes),
  )
  return isSpace
    ? 'no machine has room: free some space, or add a machine with shardglass serve'
    : 'no other machine can take a replica: add a machine with shardglass serve'
}
