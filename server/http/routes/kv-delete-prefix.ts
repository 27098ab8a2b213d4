// `DELETE /v1/keys?prefix=`: lists the keys with a prefix and deletes them in batches, as the
// Clerk's `deletePrefix` does. One request does a bounded share, and `next` says where to go on.

import { textOf } from '../../base/bytes.ts'
import { DELETE_KEYS_MAX, LIST_KEYS_MAX } from '../../base/limits.ts'
import { DONE } from '../../process/act-line.ts'
import { listedAfter } from '../../shardkv/kv/list-order.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import { DELETE_PREFIX } from '../acts/catalog.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import {
  assignId,
  NO_CONDITION,
  type RoutingOptions,
  routingOf,
  TOO_MANY_WRITES,
} from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { KEYLESS } from '../request-trace.ts'
import { jsonResponse, type Route } from '../route.ts'
import { BatchRun } from './batch-run.ts'
import { type Page, type PageRequest, readPage } from './key-pages.ts'
import { DELETE_PREFIX_DOC } from './kv-docs.ts'
import type { KvRoutesOptions } from './kv-replies.ts'
import { pageRequestOf } from './list-query.ts'
import { paced } from './paced-calls.ts'

/** Deletes in one batch. Other clients' writes queue behind each batch. */
const BATCH_KEYS = 250
/** The keys of the batches in flight together. */
const ROUND_KEYS = 2 * BATCH_KEYS
const DELETE = { name: 'delete', write: { op: 'delete' }, condition: NO_CONDITION } as const

export function deletePrefixRoute(): Route<KvRoutesOptions> {
  return {
    method: 'DELETE',
    path: '/v1/keys',
    role: 'writer',
    scope: 'key',
    query: ['prefix', 'after', 'skipLost'],
    unreadBody: 'refused',
    doc: DELETE_PREFIX_DOC,
    handle: (exchange, options) => handleDelete(options, exchange),
  }
}

async function handleDelete(
  options: KvRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const request = scopeProblem(exchange) ?? pageRequestOf(exchange, LIST_KEYS_MAX, 'write')
  if (isProblem(request)) return request
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  exchange.record(DELETE_PREFIX)
  const deletion = new Deletion(options, routing)
  const response = await deletion.run(request)
  if (deletion.isComplete) exchange.record({ ...DELETE_PREFIX, result: DONE })
  const outcome = isProblem(response) ? response.code : 'ok'
  const headers = exchange.traced(outcome !== 'ok', () => {
    return { op: 'delete', outcome, ...KEYLESS, attempts: [], tries: 1 }
  })
  return { ...response, headers: [...response.headers, ...headers] }
}

/** Rejects a request that would delete more or less than its sender meant. */
function scopeProblem(exchange: Exchange): Problem | null {
  // Unlike a list, a delete does not fall back on the token's prefix.
  const prefix = exchange.query.get('prefix') ?? ''
  if (prefix === '') {
    return problem('bad-request', 'a delete of many keys needs ?prefix=, which must not be empty')
  }
  const after = exchange.query.get('after') ?? ''
  if (after !== '' && !after.startsWith(prefix)) {
    const detail =
      "after must start with the prefix: leave it out at first, then send each response's next until that is null"
    return problem('bad-request', detail)
  }
  const condition = exchange.header('if-match') ?? exchange.header('if-none-match')
  if (condition === undefined) return null
  return problem('bad-request', 'If-Match and If-None-Match apply to a single key')
}

class Deletion {
  /** The response says that no key is left. */
  isComplete = false
  private readonly options: KvRoutesOptions
  private readonly tokenName: RoutingOptions['tokenName']
  private readonly deadlineAt: number
  /** No further batch begins after half of the timeout, so that the last one has time to finish. */
  private readonly stopsAt: number
  private deleted = 0
  /** Some delete may still take effect. */
  private isUncertain = false

  constructor(options: KvRoutesOptions, { deadlineMs, retryMs, tokenName }: RoutingOptions) {
    this.tokenName = tokenName
    this.options = paced({ ...options, retryMs }, 'delete', deadlineMs / 2)
    this.deadlineAt = performance.now() + deadlineMs
    this.stopsAt = this.deadlineAt - deadlineMs / 2
  }

  async run(request: PageRequest): Promise<HttpResponse | Problem> {
    let left = DELETE_KEYS_MAX
    let reading: Promise<Page | Problem> | null = this.read(request)
    for (;;) {
      const page: Page | Problem = await reading
      if (isProblem(page)) return this.failed(page)
      const { entries, next }: Page = page
      left -= entries.length
      const limit = Math.min(left, request.limit)
      // The next page is read while this one is deleted.
      reading =
        next === null || left === 0 ? null : this.read({ ...listedAfter(request, next), limit })
      for (let at = 0; at < entries.length; at += ROUND_KEYS) {
        const previous = entries[at - 1]
        if (previous !== undefined && this.isLate) return this.response(previous.key)
        const failure = await this.deleteAll(entries.slice(at, at + ROUND_KEYS))
        if (failure !== null) return this.failed(failure)
      }
      if (reading === null || this.isLate) return this.response(next)
    }
  }

  private read(range: PageRequest): Promise<Page | Problem> {
    const reading = readPage(this.options, range, this.deadlineAt)
    reading.catch(() => undefined) // `run` reports it, if it needs the page
    return reading
  }

  /** Deletes the keys in concurrent batches. Returns the first failure once all have ended. */
  private async deleteAll(entries: readonly ListedEntry[]): Promise<Problem | null> {
    const batches: Promise<Problem | null>[] = []
    for (let at = 0; at < entries.length; at += BATCH_KEYS)
      batches.push(this.delete(entries.slice(at, at + BATCH_KEYS)))
    return (await Promise.all(batches)).find(failure => failure !== null) ?? null
  }

  private get isLate(): boolean {
    return performance.now() > this.stopsAt
  }

  /** Deletes the keys. Returns the first failure; a key that is already gone is none. */
  private async delete(entries: readonly ListedEntry[]): Promise<Problem | null> {
    const { options, deadlineAt, tokenName } = this
    const assigned = assignId(options.numbering, null, entries.length)
    if (assigned === null) return TOO_MANY_WRITES
    const { session } = assigned
    const retriesEndAt = performance.now() + (options.retryMs ?? Number.POSITIVE_INFINITY)
    const settings = {
      isDirect: false,
      deadlineAt,
      retriesEndAt,
      session,
      hasKey: false,
      tokenName,
    }
    const batch = new BatchRun(options, settings)
    await batch
      .run(entries.map(({ key }) => ({ ...DELETE, key })))
      .finally(() => assigned.release())
    this.deleted += entries.length - batch.problems.length
    this.isUncertain ||= batch.problems.some(({ outcome }) => outcome === 'unknown')
    return batch.problems.find(({ code }) => code !== 'no-such-key') ?? null
  }

  private response(next: string | null): HttpResponse {
    this.isComplete = next === null
    return jsonResponse({ deleted: this.deleted, next: next === null ? null : textOf(next) })
  }

  private failed(failure: Problem): Problem {
    const { deleted, isUncertain } = this
    const members = { ...failure.members, deleted }
    if (deleted === 0 && !isUncertain) return { ...failure, members }
    const detail = `${failure.detail}; at least ${deleted} keys are deleted, and the same request deletes the rest`
    return { ...failure, detail, members, outcome: 'unknown' }
  }
}
