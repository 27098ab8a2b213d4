// Sends the administrative acts that this process has served to all shardmasters, outside their
// log, so that it needs no leader. An act never fails for the sake of its line: recovery consists
// of acts. Lines wait in memory until a majority of the shardmasters has them.

import { ACT_TAG } from '../../client/connection/act-tag.ts'
import { callJson } from '../../client/connection/call-node.ts'
import { Connections } from '../../client/connection/connections.ts'
import {
  ACTS_PATH,
  type ActLine,
  BEGUN,
  idOf,
  keyOf,
  PAGE_LINES_MAX,
  textOfLines,
} from '../../process/act-line.ts'
import { PERIOD_MS, Ration } from '../../process/act-ration.ts'
import type { Log } from '../../process/log.ts'
import type { Caller } from '../gate/auth.ts'

export type Act = {
  /** Has no key, prefix, value or secret. */
  readonly what: string
  /** It takes many requests, which share one entry. */
  readonly isBulk?: boolean
  /** Stands in for `what` in the entry's id, to join steps that have different words. */
  readonly subject?: string
  /** Replaces the result that a successful response implies. */
  readonly result?: string
}

/** The request for an act. */
export type Origin = {
  readonly who: string
  readonly address: string
  /** When it arrived, ms since 1970. */
  readonly at: number
  /** The same for all its retries: an `ACT_TAG`, an Idempotency-Key, or else a random text. */
  readonly tag: string
  /** The lines of all but `admin` are rationed, each kind by itself. */
  readonly standing: 'admin' | 'other' | 'refused'
}

export type Destination = {
  /** Base URLs; '' for a removed replica. */
  readonly shardmasters: () => readonly string[]
  /** Returns the peer token. */
  readonly credential: () => string | null
  readonly log: Log
}

/** Finds a token by its secret, even a revoked one. */
type KnownTokens = {
  entryOf(caller: Pick<Caller, 'authorization'>): { readonly name: string } | undefined
}

/** How long a response waits for the shardmasters to store its line. */
export const STORE_WAIT_MS = 500
const CALL_MS = 2_000
const RETRY_MS = 2_000
/** One run of a bulk act, such as a continuous backup, gets a new entry after this time. */
const RUN_MS = 86_400_000
const REMEMBERED_MAX = 10_000

export class ActRecorder {
  /** An agent replaces them once it has a cluster. */
  tokens: KnownTokens
  private target: (Destination & { readonly connections: Connections }) | null = null
  private readonly ration = new Ration()
  /** The keys of the latest lines, oldest first. */
  private readonly recorded = new Set<string>()
  /** The lines that no majority has confirmed, oldest first. */
  private readonly pending = new Set<ActLine>()
  private running: Promise<void> = Promise.resolve()
  private queued: Promise<void> | null = null
  private retry: NodeJS.Timeout | undefined

  constructor(tokens: KnownTokens) {
    this.tokens = tokens
  }

  /** Until this call lines only wait, as on a machine that has no cluster yet. */
  start(destination: Destination): void {
    this.target = { ...destination, connections: new Connections({ perNode: 4 }) }
    void this.deliver()
  }

  stop(): void {
    clearTimeout(this.retry)
    void this.target?.connections.close()
    this.target = null
  }

  /** Resolves once the line is stored, or after STORE_WAIT_MS. Null if there is no new line. */
  record(origin: Origin, act: Act, result: string): Promise<void> | null {
    const line = lineOf(origin, act, result)
    const { who, address, at, standing } = origin
    if (this.recorded.has(keyOf(line))) return null
    if (standing !== 'admin' && !this.ration.admits(`${standing} ${who}`, at)) return null
    addWithin(this.recorded, keyOf(line), REMEMBERED_MAX)
    addWithin(this.pending, line, PAGE_LINES_MAX)
    const fields = { event: 'administered', actor: who, address, what: act.what, result }
    if (result !== BEGUN) this.target?.log('info', 'administrative act', fields)
    return new Promise(resolve => {
      const timer = setTimeout(resolve, STORE_WAIT_MS)
      void this.deliver().then(() => resolve(clearTimeout(timer)))
    })
  }

  /** Resolves after a round that began after this call. */
  private deliver(): Promise<void> {
    this.queued ??= this.running.then(() => {
      this.queued = null
      this.running = this.round()
      return this.running
    })
    return this.queued
  }

  private async round(): Promise<void> {
    clearTimeout(this.retry)
    const lines = [...this.pending]
    if (lines.length === 0 || this.target === null) return
    if (await storeAtMajority(this.target, lines))
      for (const line of lines) this.pending.delete(line)
    else this.retry = setTimeout(() => this.deliver(), RETRY_MS).unref()
  }
}

/**
 * Every process derives the same id for the retries and pages of one act. The id changes with the
 * period, or a client that kept its tag could repeat an act unseen for ever.
 */
function lineOf(origin: Origin, act: Act, result: string): ActLine {
  const { who, address, at, tag, standing } = origin
  const { what, isBulk = false, subject = what } = act
  const taggedAt = ACT_TAG.exec(tag)?.[1]
  const isByAddress = standing === 'refused' || (isBulk && taggedAt === undefined)
  const identity = isByAddress
    ? [standing, address, Math.trunc(at / PERIOD_MS)]
    : [tag, Math.trunc((at - Number(taggedAt ?? 0)) / (isBulk ? RUN_MS : PERIOD_MS))]
  const id = idOf(JSON.stringify([who, subject, ...identity]))
  const run = taggedAt === undefined ? {} : { run: idOf(tag) }
  return { id, at: Date.now(), who, address, what, result, ...run }
}

/** Does not wait for the rest once a majority has the lines. */
function storeAtMajority(
  { shardmasters, credential, connections }: Destination & { readonly connections: Connections },
  lines: readonly ActLine[],
): Promise<boolean> {
  const urls = [...new Set(shardmasters())].filter(Boolean)
  const request = { method: 'POST', path: ACTS_PATH, body: textOfLines(lines) } as const
  const call = { ...request, token: credential() ?? undefined, timeoutMs: CALL_MS, connections }
  let stored = 0
  return new Promise(resolve => {
    const calls = urls.map(async url => {
      if ((await callJson(url, call)).error === null) stored += 1
      if (stored > urls.length / 2) resolve(true)
    })
    void Promise.all(calls).then(() => resolve(false))
  })
}

/** Beyond `countMax`, the oldest item goes. */
function addWithin<T>(items: Set<T>, item: T, countMax: number): void {
  const [oldest] = items.add(item)
  if (items.size > countMax && oldest !== undefined) items.delete(oldest)
}
