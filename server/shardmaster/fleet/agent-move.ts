// An agent's part in a change of its machine's address (`shardglass serve --moved-from`), without
// I/O. relocation.ts has the shardmasters' part.
//
//   1. `startAt` compares the volume's address with the machine's.
//   2. The agent asks the former addresses, and does not start if one responds as this machine.
//   3. It saves `withMove`, and then the new address.
//   4. Its reports name the former addresses, until its orders have the new one.
//
// If a majority of the shardmasters has moved, no log can tell them each other's addresses. Their
// agents then ask the machines in --join (`shardmastersAmong`).

import { GROUP_SERVERS_MAX } from '../../base/limits.ts'
import type { AgentState } from './agent-plan.ts'
import { endpointOf, type Place, urlAt } from './ports.ts'

/** A move that the shardmasters have not confirmed. They may have any address in `from`. */
export type PendingMove = { readonly from: readonly Place[]; readonly to: Place }

/** The shardmaster that a machine runs, at the machine's present address. */
export type ShardmasterPlace = { readonly replica: number; readonly url: string }

type Addresses = {
  /** The address that the volume has recorded. */
  readonly saved: Place
  readonly own: Place
  /** The value of --moved-from. */
  readonly movedFrom: Place | null
}

/** What a start does. The flag means nothing once the volume has the new address. */
export function startAt({ saved, own, movedFrom }: Addresses): 'stay' | 'move' | 'refuse' {
  if (isSamePlace(saved, own)) return 'stay'
  return movedFrom !== null && isSamePlace(saved, movedFrom) ? 'move' : 'refuse'
}

/** The state of a volume that now starts at `own`. Safe to repeat. */
export function withMove(state: AgentState, { saved, own }: Omit<Addresses, 'movedFrom'>) {
  const { move } = state
  if (move === undefined && isSamePlace(saved, own)) return state
  const earlier = move?.from.filter(place => !isSamePlace(place, saved)) ?? []
  const from = isSamePlace(saved, own) ? earlier : [...earlier, placeOf(saved)]
  return { ...state, move: { from, to: placeOf(own) } } satisfies AgentState
}

/** The addresses at which the original of this volume may still run. */
export function formerPlaces({ move }: AgentState): readonly Place[] {
  return move?.from.filter(place => !isSamePlace(place, move.to)) ?? []
}

/** Ends the move if the shardmasters have the machine at its new address. */
export function withRecordedPlace(state: AgentState, recorded: Place): AgentState {
  const { move, ...settled } = state
  return move !== undefined && isSamePlace(move.to, recorded) ? settled : state
}

/** What a machine at `own` tells those that look for the shardmasters. */
export function ownShardmaster(state: AgentState, own: Place): ShardmasterPlace | undefined {
  const entry = state.assignment?.record.replicas.find(one => one.gid === 0 && one.order === 'run')
  if (entry === undefined || state.refusal !== null) return undefined
  return { replica: entry.replica, url: urlAt(own, 0) }
}

/**
 * The shardmasters' base URLs by replica id, corrected by what the listed machines say of their own.
 * A wrong URL is harmless: a node uses it only if that shardmaster responds there and nowhere else.
 */
export function shardmastersAmong(
  known: readonly string[],
  listed: readonly ShardmasterPlace[],
): readonly string[] {
  // A machine that was away may know none of the present ids.
  const ids = listed.map(({ replica }) => replica).filter(id => id < GROUP_SERVERS_MAX)
  return Array.from(
    { length: Math.max(known.length, ...ids.map(id => id + 1)) },
    (_, id) => listed.find(({ replica }) => replica === id)?.url ?? known[id] ?? '',
  )
}

export function isSamePlace(one: Place, other: Place): boolean {
  return endpointOf(one) === endpointOf(other)
}

function placeOf({ host, basePort }: Place): Place {
  return { host, basePort }
}
