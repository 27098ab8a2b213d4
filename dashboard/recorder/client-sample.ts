// The memory of each client: its row in a sample, and which clients get one.

import { causeText, refusalText } from '../../ops/cluster-state/client-text.ts'
import {
  type Client,
  type ClientList,
  failuresOf,
  UNKNOWN_CLIENT,
} from '../../ops/cluster-state/clients.ts'
import { PAST_MS } from './change/detector.ts'

/** The stored order, so only append. Latencies are in seconds, and all but `watches` per second. */
export const CLIENT_FIGURES = [
  ...(['requests', 'failed', 'reads', 'misses', 'writes', 'conflicts'] as const),
  ...(['bytes', 'watches', 'p50', 'p99', 'hangups', 'lockRefusals'] as const),
  // Only a keyspace has these. Its size and leases are no rates.
  ...(['stored', 'leases', 'lapses'] as const),
] as const
export type ClientFigures = Readonly<Record<(typeof CLIENT_FIGURES)[number], number>>

const ZEROS = CLIENT_FIGURES.map(name => [name, 0])
const IDLE: ClientFigures = Object.fromEntries(ZEROS)

/** The clients that keep their place until they have been idle for PAST_MS. */
export const KEPT_CLIENTS_MAX = 90
/** The busiest or most failing of the others are recorded too. */
export const FURTHER_CLIENTS_MAX = 10
const FADING = 0.95
/** The rows that each node is asked for. */
export const CLIENTS_READ = 200

/** Zeros at the end of a row are not stored. */
export function clientFiguresOf(row: readonly number[] | undefined): ClientFigures {
  // A range of 240 samples has up to 48,000 rows, and an open page reads them every second.
  const figures = { ...IDLE }
  for (const [index, name] of CLIENT_FIGURES.entries()) figures[name] = row?.[index] ?? 0
  return figures
}

export class ClientMemory {
  /** The last reading of the nodes; null before the first, and while most of them are silent. */
  latest: { readonly at: number; readonly list: ClientList } | null = null
  /** Name → when it was last active. */
  private readonly kept = new Map<string, number>()

  /** Name → its weight. */
  private further = new Map<string, number>()

  /** Gives their places back to the clients of a stored sample. */
  resume(names: readonly string[], now: number): void {
    for (const name of names.filter(one => one !== UNKNOWN_CLIENT).slice(0, KEPT_CLIENTS_MAX))
      if (this.kept.size < KEPT_CLIENTS_MAX) this.kept.set(name, now)
  }

  note(list: ClientList, at: number): void {
    this.latest = list.nodes > list.missing.length ? { at, list } : null
    for (const [name, activeAt] of this.kept) if (at - activeAt > PAST_MS) this.kept.delete(name)
    for (const { name } of list.clients.filter(isActive)) {
      const hasPlace = this.kept.has(name) || this.kept.size < KEPT_CLIENTS_MAX
      if (hasPlace && name !== UNKNOWN_CLIENT) this.kept.set(name, at)
    }
    // A weight fades, so that a busy client that stops stays for the minutes that it takes to say so.
    const weights = new Map([...this.further].map(([name, weight]) => [name, FADING * weight]))
    for (const client of list.clients.filter(isActive)) {
      const weight = client.requests + client.watches / 100 + 10 * figuresOf(client).failed
      weights.set(client.name, Math.max(weight, weights.get(client.name) ?? 0))
    }
    const others = [...weights].filter(([name, weight]) => weight >= 0.01 && !this.kept.has(name))
    this.further = new Map(others.sort(([, a], [, b]) => b - a).slice(0, FURTHER_CLIENTS_MAX))
  }

  /** Name → figures. A client that is missing is unknown, and not idle. */
  figures({ clients, hasMore }: ClientList): ReadonlyMap<string, ClientFigures> {
    const byName = new Map(clients.map(client => [client.name, figuresOf(client)]))
    // The list is sorted by requests, so all that are missing are idle if the last one is.
    const areAllListed = !hasMore || clients.at(-1)?.requests === 0
    const names = [...this.kept.keys(), ...this.further.keys()]
    const known = names.filter(name => areAllListed || byName.has(name))
    return new Map(known.map(name => [name, byName.get(name) ?? clientFiguresOf([])]))
  }

  /** Why the client's requests have last failed. */
  causeOf(name: string): string {
    const client = this.latest?.list.clients.find(one => one.name === name)
    if (client?.lastRefusal && client.refused > failuresOf(client))
      return refusalText(client.lastRefusal, this.latest?.at ?? 0)
    return client?.lastFailure ? causeText(client.lastFailure.cause) : ''
  }
}

function isActive({ requests, watches, hangups }: Client): boolean {
  return requests > 0 || watches > 0 || hangups > 0
}

export function figuresOf(client: Client): ClientFigures {
  const { requests, retries } = client
  const successes = Math.max(0, requests - client.refused - failuresOf(client))
  // The failed attempts of a call that succeeds in the end are no failures.
  const calls = requests > retries ? requests - retries : requests
  const failed = calls > successes ? (requests * (calls - successes)) / calls : 0
  const { bytes: stored = 0, leases = 0, lapses = 0 } = client.held ?? {}
  return { ...client, failed, p50: client.p50 ?? 0, p99: client.p99 ?? 0, stored, leases, lapses }
}
