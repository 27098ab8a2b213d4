// Builds and parses the header `Shardglass-Retried: 7012; no-leader`. It states how many ms a call
// has taken before this attempt, and the error that cost most of that time. Without the header, the
// node that finally serves the call would see a fast request, and trace nothing. It also lets the
// rules tell a client's calls from its attempts.

import type { ShardglassError } from '../problem.ts'

export const RETRIED_HEADER = 'shardglass-retried'
/** How many of a request's operations a node has failed before. A batch mixes them with new ones. */
export const RETRIED_COUNT_HEADER = 'shardglass-retried-count'
const WAITED_MS_MAX = 600_000

export type Retried = { readonly waitedMs: number; readonly cause: string }

export class RetryReport {
  /** A node has responded with a failure, and so has counted the call. */
  private isCounted = false
  /** When the call began, in ms of `performance.now()`. */
  private readonly startedAt: number
  private readonly msByCause = new Map<string, number>()
  private last: { readonly at: number; readonly cause: string } | null = null

  constructor(startedAt: number) {
    this.startedAt = startedAt
  }

  /** Records a failed attempt. */
  add({ code, status }: ShardglassError): void {
    const at = performance.now()
    this.isCounted ||= status !== null && code !== 'wrong-group'
    let cause = status === null && code === 'timeout' ? 'unreachable' : code
    // Count a redirect towards the previous failure: it often points back to the node that failed.
    if (code === 'wrong-group') cause = this.last?.cause ?? code
    const ms = at - (this.last?.at ?? this.startedAt)
    this.msByCause.set(cause, (this.msByCause.get(cause) ?? 0) + ms)
    this.last = { at, cause }
  }

  /** `all` has an entry for each operation of the request, null on its first attempt. */
  headers(all: readonly (RetryReport | null)[] = [this]): Readonly<Record<string, string>> {
    const [worst] = [...this.msByCause].sort((one, other) => other[1] - one[1])
    // Prefer `no-leader` to `unreachable`: when replicas are dead, most attempts get no response,
    // but a surviving replica's response names the real cause.
    const isLeaderless = worst?.[0] === 'unreachable' && this.msByCause.has('no-leader')
    const cause = isLeaderless ? 'no-leader' : worst?.[0]
    const text = `${Math.round(performance.now() - this.startedAt)}; ${cause}`
    if (parseRetried(text) === null) return {}
    const count = all.filter(one => one?.isCounted).length
    return { [RETRIED_HEADER]: text, [RETRIED_COUNT_HEADER]: String(count) }
  }
}

/** How many of a request's `operations` repeat one that a node has counted as failed. */
export function retriesIn(
  request: { header(name: string): string | undefined },
  operations: number,
): number {
  const header = request.header(RETRIED_HEADER)
  const cause = header === undefined ? undefined : parseRetried(header)?.cause
  if (cause === undefined) return 0
  const count = request.header(RETRIED_COUNT_HEADER) ?? ''
  if (/^\d{1,9}$/.test(count)) return Math.min(Number(count), operations)
  return cause === 'unreachable' || cause === 'wrong-group' ? 0 : operations
}

/** Parses the header. An invalid header yields null, and never fails a request. */
export function parseRetried(header: string): Retried | null {
  const [, ms, cause] = /^(\d{1,10}); ?([a-z-]{1,32})$/.exec(header) ?? []
  return cause === undefined ? null : { waitedMs: Math.min(Number(ms), WAITED_MS_MAX), cause }
}
