// The shardmasters' part in a change of a machine's address; agent-move.ts has the agent's.
// admission.ts decides when a move may be logged. The command changes only the registry, and the
// controller then has each group's configuration follow, so no crash can leave a move half done.

import { assert } from '../../base/assert.ts'
import { REASON_LENGTH_MAX } from '../../base/limits.ts'
import type { Rules } from '../../base/rules.ts'
import { placesOf } from '../config/config.ts'
import type { Explained } from './admit.ts'
import { isSamePlace } from './agent-move.ts'
import { withBars } from './bars.ts'
import type { Relocation } from './command.ts'
import type { Round } from './controller-round.ts'
import { type Entry, groupName, isRunAs } from './controller-survey.ts'
import { portIndexOf, urlAt } from './ports.ts'
import type { MachineRecord } from './registry.ts'
import type { FleetState } from './state.ts'
import { isAt } from './step-effects.ts'

/**
 * The moves that can be made together. A machine takes another's address only if that one moves
 * too, since two live records at one address mean a machine that has lost its disk.
 */
export function possibleMoves(
  moves: readonly Relocation[],
  fleet: FleetState,
): readonly Relocation[] {
  const isPossible = ({ id, from, to }: Relocation, index: number): boolean => {
    const record = fleet.live(id)
    const isRival = (other: Relocation): boolean =>
      other.id === id || (isSamePlace(other.to, to) && !isSamePlace(other.from, from))
    if (record === undefined || !isSamePlace(record, from)) return false
    if (moves.findIndex(isRival) !== index) return false
    return fleet.at(to).every(holder => moves.some(other => other.id === holder.id))
  }
  const possible = moves.filter(isPossible)
  return possible.length === moves.length ? moves : possibleMoves(possible, fleet)
}

/** The effect of the command; null if it has none, as when the registry has changed meanwhile. */
export function effectOfRelocate(
  wanted: readonly Relocation[],
  fleet: FleetState,
  rules: Rules,
): Explained | null {
  const moves = rules.movesMachines ? possibleMoves(wanted, fleet) : []
  if (moves.length === 0) return null
  const isStaying = ({ id }: MachineRecord): boolean => !moves.some(move => move.id === id)
  const moved = new Map<string, MachineRecord>()
  const sentences = new Set<string>()
  for (const { id, to } of moves) {
    const record = fleet.live(id)
    assert(record !== undefined, 'only a live machine moves')
    assert(!fleet.at(to).some(isStaying), "no move takes a staying machine's address")
    const name = fleet.named(to.name).some(isStaying) ? record.name : to.name
    // An empty machine that has taken the former address was no new disk of this one.
    const isMistaken = fleet.at(record).some(one => one.id === record.successor && isStaying(one))
    const own = isMistaken ? ({ ...record, state: 'active', successor: null } as const) : record
    moved.set(id, { ...own, name, host: to.host, basePort: to.basePort })
    sentences.add(`machine ${record.name} has moved to ${urlAt(to, 'agent')}`)
  }
  const leaving = [...moved.values()].filter(({ state }) => state !== 'active')
  const bars = withBars(fleet.bars(rules), leaving)
  const edit = { records: withFounders(moved, fleet), settings: { bars } }
  return { edit, reason: [...sentences].join(', and ').slice(0, REASON_LENGTH_MAX) }
}

/** A group that has not joined is in no configuration, so its entries get the new addresses. */
function withFounders(
  moved: ReadonlyMap<string, MachineRecord>,
  fleet: FleetState,
): readonly MachineRecord[] {
  const urls = new Map<string, string>()
  for (const record of moved.values()) {
    for (const entry of record.replicas.filter(({ founders }) => founders !== null))
      urls.set(`${entry.gid}/${entry.replica}`, urlAt(record, portIndexOf(entry)))
  }
  return fleet.registry.machines.flatMap(stored => {
    const record = moved.get(stored.id) ?? stored
    const replicas = record.replicas.map(entry => {
      const founders = entry.founders?.map((url, id) => urls.get(`${entry.gid}/${id}`) ?? url)
      return founders?.join() === entry.founders?.join() || !founders
        ? entry
        : { ...entry, founders }
    })
    const isSame = replicas.every((entry, index) => entry === stored.replicas[index])
    return isSame && record === stored ? [] : { ...record, replicas }
  })
}

/**
 * A rebuild leaves the shardmasters' seats unnamed, and the controller names them by address. That
 * finds no machine whose move the configuration had yet to follow, so its replica id must tell.
 */
function holderOfUnnamed(
  { inputs, survey }: Round,
  replica: number,
  entries: readonly Entry[],
): MachineRecord | undefined {
  const seat = survey.groups.get(0)?.seats.find(one => one.replica === replica)
  if (!inputs.isRebuilt || seat?.machineId !== '' || seat.isResponding) return undefined
  return entries.find(one => isRunAs(one, replica) && one.machine.report !== null)?.machine.record
}

/** Gives the group's seats the addresses that their machines have now. */
export function followMoves(round: Round, gid: number, entries: readonly Entry[]): void {
  const { config, formerServers } = round.inputs
  const [entry] = entries
  const before = placesOf(config, gid) ?? formerServers(gid)
  if (before === null || entry === undefined) return
  const portIndex = portIndexOf(entry)
  const named = config.seats?.[gid] ?? []
  const servers = before.map((url, replica) => {
    const record =
      round.survey.machines.get(named[replica] ?? '')?.record ??
      (gid === 0 ? holderOfUnnamed(round, replica, entries) : undefined)
    return record === undefined || isAt(url, record, portIndex) ? url : urlAt(record, portIndex)
  })
  if (servers.every((url, replica) => url === before[replica])) return
  // A seat would start its replica again, in a group that has left and is being stopped.
  const runs = (id: string): boolean =>
    entries.some(({ machine, order }) => machine.record.id === id && order === 'run')
  const seats = round.survey.groups.has(gid) ? named : named.map(id => (runs(id) ? id : ''))
  const reason = `${groupName(gid)} follows its machines to their new addresses`
  round.take({ op: 'place', gid, servers, seats }, 'follow', reason)
}
