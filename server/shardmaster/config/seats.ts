// Which machine may hold each replica id of a group (`Config.seats`). Replica ids are reused, so an
// id alone does not tell the intended replica from an outdated one. paxos/promotion.ts enforces the
// seats, and the controller (fleet/) names them.

import { type Config, placesOf } from './config.ts'

export const MACHINE_ID = /^[\da-f]{16}$/

/** A group's machine ids by replica id; null if none of its seats is managed. */
export function seatsOf({ seats }: Pick<Config, 'seats'>, gid: number): readonly string[] | null {
  return seats?.[String(gid)] ?? null
}

/** Why `seats` does not fit `servers`; null if it does. */
export function problemOfSeats(
  servers: readonly string[],
  seats: readonly string[],
): string | null {
  const named = [...seats.entries()].filter(([, machine]) => machine !== '')
  for (const [replica, machine] of named) {
    if (!MACHINE_ID.test(machine)) return `not the id of a machine: ${machine.slice(0, 100)}`
    if (!servers[replica]) return `replica ${replica} has a seat but no address`
    if (seats.indexOf(machine) !== replica) return `machine ${machine} has two seats in the group`
  }
  return null
}

/**
 * The seats of all groups after one group's replicas were set to `urls`. Without `given`, a seat is
 * kept only if its URL is unchanged. A group without a managed seat has no entry.
 */
export function seatsAfter(
  latest: Config,
  gid: number,
  urls: readonly string[],
  given?: readonly string[],
): NonNullable<Config['seats']> {
  const { [String(gid)]: before = [], ...others } = latest.seats ?? {}
  const places = placesOf(latest, gid) ?? []
  const kept = (replica: number) => (places[replica] === urls[replica] ? before[replica] : '')
  const seats = urls.map((_, replica) => (given ? given[replica] : kept(replica)) ?? '')
  return seats.some(machine => machine !== '') ? { ...others, [gid]: seats } : others
}
