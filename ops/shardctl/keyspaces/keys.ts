// A keyspace behind the Clerk's methods, for `--keyspace`. A key's version is its mod revision, and
// its TTL is that of its lease. Writes run the front's code, and so have etcd's checks and limits.

import { isUtf8 } from 'node:buffer'
import { assert } from '../../../server/base/assert.ts'
import { asBuffer, type ByteString, bytesOf, textOf } from '../../../server/base/bytes.ts'
import {
  type BatchResult,
  type Entry,
  type KeyEvent,
  type KeyWatchOptions,
  type ListedKey,
  type ListOptions,
  type Operation,
  type PutOptions,
  ShardglassError,
  type WriteCondition,
  type WriteOptions,
} from '../../../server/client/clerk.ts'
import type { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { CODES, ERRORS, EtcdError } from '../../../server/etcd/errors.ts'
import { deleteRange, txn } from '../../../server/etcd/kv.ts'
import { grant, revoke } from '../../../server/etcd/leases.ts'
import { readPage } from '../../../server/etcd/pages.ts'
import { RELATIONS, TARGETS } from '../../../server/etcd/requests.ts'
import { run, type Scope, statusOf } from '../../../server/etcd/scope.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import {
  BOUND_BYTES_MAX,
  type Position,
  type Scan,
  type Span,
  scanOf,
  spanOfKey,
  spanOfPrefix,
} from '../../../server/shardkv/keyspaces/calls.ts'
import type { Page, Entry as Stored } from '../../../server/shardkv/keyspaces/results.ts'
import { escapedBytes } from '../../../server/telemetry/keys/key-text.ts'
import type { Keys } from '../keys/keyspace-flag.ts'
import { UsageError, wholeNumber } from '../session.ts'

const POLL_MS = 5_000
const RETRY_MS = 1_000

export class KeyspaceKeys implements Keys {
  private readonly client: KeyspaceClient
  private readonly timeoutMs: number

  constructor(client: KeyspaceClient, timeoutMs: number) {
    this.client = client
    this.timeoutMs = timeoutMs
  }

  async get(key: string): Promise<Entry | null> {
    for await (const { entries } of this.pages(scanOf(spanOfKey(bytesOf(key)))))
      for (const { value, modRevision, lease } of entries) {
        const ttlMs = await this.ttlMsOf(lease)
        return { value: asBuffer(value), version: modRevision, ...(ttlMs !== null && { ttlMs }) }
      }
    return null
  }

  async put(key: string, value: Uint8Array | string, options: PutOptions = {}) {
    const { ttlMs, keepTtl = false, condition } = options
    const lease = await this.leaseFor(ttlMs)
    try {
      const op = putOf(bytesOf(key), value, lease, keepTtl)
      return { version: (await this.write(bytesOf(key), op, condition)).revision }
    } catch (error) {
      const isUnused = error instanceof ShardglassError && error.outcome === 'not_applied'
      if (isUnused && lease !== 0n) await this.call(scope => revoke(scope, { ID: lease }))
      throw error
    }
  }

  async delete(key: string, { condition }: WriteOptions = {}): Promise<boolean> {
    const request = { ...wire.DELETE_REQUEST.create(), key: bytesOf(key) }
    const op = opOf({ request_delete_range: request })
    const { response } = await this.write(request.key, op, condition)
    return response?.response_delete_range?.deleted === 1
  }

  async deletePrefix(prefix: string): Promise<number> {
    const { from, to } = spanOfPrefix(bytesOf(prefix))
    const request = { key: from, range_end: to, prev_kv: false }
    return (await this.call(scope => deleteRange(scope, request))).deleted ?? 0
  }

  async count(options: ListOptions = {}): Promise<number> {
    let count = 0
    for await (const page of this.pages({ ...scanOf(spanOf(options)), take: 0 }))
      count += page.count
    return count
  }

  /** All keys are as of one revision. With values it is an export, whose keys must be text. */
  async *list(options: ListOptions = {}): AsyncGenerator<ListedKey> {
    const { values: hasValues = false, limit: take = Number.MAX_SAFE_INTEGER } = options
    const scan = { ...scanOf(spanOf(options)), take, hasValues, counts: false }
    for await (const { entries } of this.pages(scan)) {
      const leases = new Set(hasValues ? entries.map(({ lease }) => lease) : [])
      const ttls = [...leases].map(async lease => [lease, await this.ttlMsOf(lease)] as const)
      const ttlMs = new Map(await Promise.all(ttls))
      for (const { key, value, modRevision: version, lease } of entries) {
        if (hasValues && !isText(key))
          throw new UsageError(`the key ${nameOf(key)} is not UTF-8: use shardctl backup`)
        const rest = { value: hasValues ? asBuffer(value) : null, ttlMs: ttlMs.get(lease) ?? null }
        yield { key: nameOf(key), version, ...rest }
      }
    }
  }

  /** A cursor is a revision. As with native keys, a watch that cannot go on lists anew. */
  async *watch(options: KeyWatchOptions = {}): AsyncGenerator<KeyEvent> {
    const { key, prefix = '', after } = options
    if (key !== undefined && prefix !== '') throw new UsageError('give --key or a prefix, not both')
    const span = key === undefined ? spanOfPrefix(bytesOf(prefix)) : spanOfKey(bytesOf(key))
    if (after !== undefined) yield* this.follow(span, wholeNumber(after, '--after'), options)
    for (let isFirst = after === undefined; ; isFirst = false) {
      const { revision } = await this.call(statusOf)
      const cause = isFirst ? START : COMPACTED
      if (options.list !== false || !isFirst) yield { type: 'reset', cursor: '0', ...cause }
      const scan = { ...scanOf(span), revision }
      if (options.list !== false)
        for await (const { entries } of this.pages(scan)) yield* entries.map(eventOf)
      yield { type: 'current', cursor: String(revision) }
      yield* this.follow(span, revision, options)
    }
  }

  /** The puts of an import. A key that exists keeps its lease, so that no lock ends early. */
  async batch(operations: readonly Operation[]): Promise<BatchResult[]> {
    const leases = new Map<number | undefined, Promise<bigint>>()
    const put = async (operation: Operation): Promise<BatchResult> => {
      assert(operation.op === 'put', 'an import only puts')
      const { key, value, ttlMs } = operation
      const roundedMs = ttlMs && 1000 * Math.ceil(ttlMs / 1000)
      const lease = await leases.getOrInsertComputed(roundedMs, () => this.leaseFor(roundedMs))
      const { revision } = await this.write(
        bytesOf(key),
        putOf(bytesOf(key), value, lease, !!lease),
      )
      return { type: 'written', version: revision }
    }
    const failed = (error: unknown): BatchResult => {
      if (error instanceof ShardglassError) return { type: 'failed', error }
      throw error
    }
    return await Promise.all(operations.map(one => put(one).catch(failed)))
  }

  /** Yields the changes after the revision, until those that come next are compacted. */
  private async *follow(span: Span, after: number, { onStalled }: KeyWatchOptions) {
    let isCurrent = true
    for (let start: Position = { revision: after + 1, sub: 0 }; ;) {
      const call = { type: 'changes', ...span, start, wantsPrevious: false } as const
      const waitMs: number = isCurrent ? POLL_MS : 0
      const page = await run(this.scope(waitMs), { ...call, waitMs }, 'changes').catch(error => {
        if (error === ERRORS.compacted || isPassing(error)) return error as Error
        throw clientErrorOf(error)
      })
      if (page === ERRORS.compacted) return
      if (page instanceof Error) {
        if (isCurrent) onStalled?.(page.message)
        isCurrent = false
        await this.client.environment.sleep(RETRY_MS)
        continue
      }
      yield* page.changes.map(({ entry }) => eventOf(entry))
      start = page.next
      const hasNews: boolean = !isCurrent || page.changes.length > 0
      isCurrent = start.revision > page.revision
      if (isCurrent && hasNews) yield { type: 'current', cursor: `${start.revision - 1}` } as const
    }
  }

  private async *pages(first: Scan): AsyncGenerator<Page> {
    if (Math.max(first.from.length, first.to.length) > BOUND_BYTES_MAX)
      throw new UsageError('the key is longer than any of a keyspace')
    for (let scan = first; scan.to === '' || scan.from < scan.to;) {
      const { page } = await this.call(scope => readPage(scope, scan))
      yield page
      if (page.next === null) return
      const take = scan.take - page.entries.length
      scan = { ...scan, revision: page.revision, cursor: page.next, take }
    }
  }

  private async write(key: ByteString, op: wire.RequestOp, condition?: WriteCondition) {
    const compare = condition === undefined ? [] : [compareOf(key, condition)]
    const request = { compare, success: [op], failure: [] }
    const { succeeded, header, responses } = await this.call(scope => txn(scope, request))
    if (succeeded) return { revision: header?.revision ?? 0, response: responses?.[0] }
    const detail = 'the condition does not hold'
    throw new ShardglassError({ code: 'condition-failed', detail, outcome: 'not_applied' })
  }

  private async leaseFor(ttlMs: number | undefined): Promise<bigint> {
    if (ttlMs === undefined) return 0n
    const request = { ID: 0n, TTL: Math.ceil(ttlMs / 1000) }
    return (await this.call(scope => grant(scope, request))).ID ?? 0n
  }

  /** Null for no lease, and 0 for one that has ended since its key was read. */
  private async ttlMsOf(lease: bigint): Promise<number | null> {
    if (lease === 0n) return null
    const call = { type: 'lease', lease, keysFrom: null } as const
    return (await this.call(scope => run(scope, call, 'lease'))).remainingMs
  }

  private call<T>(work: (scope: Scope) => Promise<T>): Promise<T> {
    return work(this.scope()).catch(error => Promise.reject(clientErrorOf(error)))
  }

  private scope(waitMs = 0): Scope {
    const { client } = this
    return { client, context: { deadlineAt: client.environment.nowMs() + waitMs + this.timeoutMs } }
  }
}

const START = { reason: 'start', detail: 'the watch begins' }
const COMPACTED = { reason: 'compacted', detail: 'the next changes are compacted' }

function isPassing(error: unknown): boolean {
  if (error instanceof EtcdError) return error.code === CODES.unavailable
  return error instanceof ShardglassError && error.status !== 401 && error.status !== 403
}

function clientErrorOf(error: unknown): unknown {
  if (!(error instanceof EtcdError)) return error
  const detail = error.message.replace(/^shardglass: /, '')
  if (error === ERRORS.timeout)
    return new ShardglassError({ code: 'timeout', detail, outcome: 'unknown' })
  return new ShardglassError({ code: 'conflict', status: 409, detail, outcome: 'not_applied' })
}

/** With `keepsLease`, only a new key gets the lease. */
function putOf(key: ByteString, given: Uint8Array | string, lease: bigint, keepsLease: boolean) {
  const put = { ...wire.PUT_REQUEST.create(), key, value: Buffer.from(given) }
  const leased = opOf({ request_put: { ...put, lease } })
  if (!keepsLease) return leased
  const keeping = opOf({ request_put: { ...put, ignore_lease: true } })
  const compare = [compareOf(key, { ifPresent: true })]
  return opOf({ request_txn: { compare, success: [keeping], failure: [leased] } })
}

function opOf(op: Partial<wire.RequestOp>): wire.RequestOp {
  return { ...wire.REQUEST_OP.create(), ...op }
}

function compareOf(key: ByteString, condition: WriteCondition): wire.CompareRequest {
  const target = TARGETS.indexOf('mod')
  const result = RELATIONS.indexOf('ifPresent' in condition ? 'greater' : 'equal')
  const revision = BigInt('ifVersion' in condition ? condition.ifVersion : 0)
  return { ...wire.COMPARE.create(), key, target, result, mod_revision: revision }
}

function spanOf({ prefix = '', from = '', to = '' }: ListOptions): Span {
  const whole = spanOfPrefix(bytesOf(prefix))
  const [end = ''] = [whole.to, bytesOf(to)].filter(Boolean).sort()
  return { from: bytesOf(from) > whole.from ? bytesOf(from) : whole.from, to: end }
}

function eventOf({ key, value, version, modRevision }: Stored): KeyEvent {
  const common = { key: nameOf(key), version: modRevision, cursor: null }
  if (version === 0) return { type: 'delete', ...common, isExpired: false }
  return { type: 'put', ...common, value: asBuffer(value) }
}

function isText(key: ByteString): boolean {
  return isUtf8(Buffer.from(key, 'latin1'))
}

function nameOf(key: ByteString): string {
  return isText(key) ? textOf(key) : escapedBytes(key)
}
