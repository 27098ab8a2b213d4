// Reads and writes keys through the gateway on behalf of one lock request. Failures are thrown, as
// the Clerk's lock code expects.

import { textOf } from '../../base/bytes.ts'
import { LIST_KEYS_MAX } from '../../base/limits.ts'
import type { ListedKey } from '../../client/bulk/list.ts'
import { keyBytes } from '../../client/calls/operation.ts'
import type { Entry } from '../../client/calls/unwrap-result.ts'
import { ShardglassError } from '../../client/problem.ts'
import { formatCaller } from '../../client/trace/callers.ts'
import type { Condition, KeyRequest, Write } from '../../shardkv/kv/operation.ts'
import { singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange } from '../exchange.ts'
import { assignId, type RoutingOptions, TOO_MANY_WRITES } from '../gate/headers.ts'
import { isProblem, type Problem, statusOf } from '../gate/problem.ts'
import { rangeOf, readPage } from '../routes/key-pages.ts'
import { countRun, type KvRoutesOptions, replyProblem } from '../routes/kv-replies.ts'

export class GatewayKeys {
  readonly routing: RoutingOptions
  readonly options: KvRoutesOptions
  private readonly exchange: Pick<Exchange, 'childTrace' | 'waitedMs'>

  constructor(
    options: KvRoutesOptions,
    routing: RoutingOptions,
    exchange: GatewayKeys['exchange'],
  ) {
    this.exchange = exchange
    this.options = { ...options, retryMs: routing.retryMs }
    this.routing = { ...routing, isDirect: false }
  }

  get(key: string): Promise<Entry | null> {
    return this.run({ type: 'get', key: keyBytes(key), consistency: 'linearizable' })
  }

  /**
   * Resolves to the key's version, or to null if the condition does not hold. `waitedMs` is the wait
   * for the lock that this write ends.
   */
  async write(
    key: string,
    write: Write,
    condition: Condition,
    waitedMs = 0,
  ): Promise<number | null> {
    this.exchange.waitedMs += waitedMs
    const request = { type: 'write', key: keyBytes(key), write, condition } as const
    const assigned = assignId(this.options.numbering, null)
    if (assigned === null) throw failureOf(TOO_MANY_WRITES)
    const { session, release } = assigned
    const { childTrace } = this.exchange
    const callers = childTrace ? formatCaller({ ...childTrace, waitedMs }, 1) : ''
    return (await this.run({ ...request, session }, callers).finally(release))?.version ?? null
  }

  /** Restarts the TTL of a key that only this request renews. False: the key is gone. */
  async touch(key: string, version: number, ttlMs: number): Promise<boolean> {
    return (await this.write(key, { op: 'touch', ttlMs }, { type: 'ifVersion', version })) !== null
  }

  /**
   * Makes a lock last at least `extendMs` more, and resolves to whether it is still held. Other
   * requests may have been granted a longer lease, which must not end early.
   */
  async extend(key: string, version: number, extendMs: number): Promise<boolean> {
    const write = { op: 'touch', ttlMs: extendMs, extendMs } as const
    return (await this.write(key, write, { type: 'ifVersion', version })) !== null
  }

  /** Resolves to whether the key still had the version. */
  async delete(key: string, version: number): Promise<boolean> {
    return (await this.write(key, { op: 'delete' }, { type: 'ifVersion', version })) !== null
  }

  /** Yields the keys with a prefix in the shard of the lock `name`. */
  async *list(
    of: { readonly name: string; readonly prefix: string },
    hasValues: boolean,
  ): AsyncGenerator<ListedKey> {
    const { options, routing } = this
    const prefix = keyBytes(of.prefix)
    const { shard } = options.describe(keyBytes(of.name))
    for (let after: string | null = ''; after !== null;) {
      const range = rangeOf({ prefix, after, from: '', to: '' })
      const request = { ...range, prefix, shard, limit: LIST_KEYS_MAX, hasValues }
      const page = await readPage(options, request, performance.now() + routing.deadlineMs)
      if (isProblem(page)) throw failureOf(page)
      for (const { key, version, value, ttlMs = null } of page.entries) {
        yield { key: textOf(key), version, value: hasValues ? Buffer.from(value) : null, ttlMs }
      }
      after = page.next
    }
  }

  private async run(request: KeyRequest, callers = ''): Promise<Entry | null> {
    const { gateway, describe, traffic } = this.options
    const outcome = await gateway.call(request, { ...this.routing, callers })
    const reply = singleReply(outcome.reply)
    const isRead = request.type === 'get'
    const location = describe(request.key)
    countRun(traffic, isRead, reply, location.shard)
    if (reply?.type === 'ok') return { ...reply, value: Buffer.from(reply.value) }
    if (reply?.type === 'noSuchKey' || reply?.type === 'conditionFailed') return null
    throw failureOf(replyProblem(reply, outcome.isDefinite, { isRead, location, isDirect: false }))
  }
}

/**
 * Wraps a problem for the lock code, which retries a read only if the error has a status. Overload
 * is worth waiting out. After any other failure the gateway has already retried for its whole
 * deadline, and the client is better off at another node.
 */
function failureOf(cause: Problem): ShardglassError {
  const status = cause.code === 'overloaded' ? statusOf(cause) : null
  const outcome = cause.outcome ?? 'not_applied'
  return new ShardglassError({ code: 'internal', detail: cause.detail, outcome, status, cause })
}
