// The reads and buffered writes of one attempt of `transact`. Writes are validated and copied by
// the same code as those of single calls, so an option means the same inside a transaction as
// outside.

import { ArgumentError, CALL_OPTIONS, isObject, NO_OPTIONS } from '../arguments.ts'
import { operationOf } from '../calls/build-operation.ts'
import { keyBytes, type Operation, type WriteCondition } from '../calls/operation.ts'
import { conditionError, type Entry } from '../calls/unwrap-result.ts'
import type { ShardglassError } from '../problem.ts'

/** The version that a key must have; 0 if the key must be absent. */
export type Check = { readonly key: string; readonly version: number }

type Put = Extract<Operation, { readonly op: 'put' }>
type Delete = Extract<Operation, { readonly op: 'delete' }>
type Touch = Extract<Operation, { readonly op: 'touch' }>
type Write = Put | Delete | Touch
type OptionsOf<Kind> = Omit<Kind, 'op' | 'key' | 'value'>
type Reader = { get(key: string): Promise<Entry | null> }

/** The object through which the callback of `Clerk.transact` reads and writes keys. */
export class Transaction {
  private readonly clerk: Reader
  private readonly read = new Map<string, Entry | null>()
  private readonly written = new Map<string, Write>()
  private readonly conditions: (readonly [key: string, WriteCondition])[] = []
  private isClosed = false

  constructor(clerk: Reader) {
    this.clerk = clerk
  }

  /** Reads a key; null if it is absent. Sees the transaction's own writes. */
  get(key: string): Promise<Buffer | null>
  async get(key: string, options?: unknown): Promise<Buffer | null> {
    if (isObject(options) && Object.keys(options).length > 0) {
      throw new ArgumentError('a read in a transaction takes no options')
    }
    const write = this.written.get(key)
    const found = write === undefined || write.op === 'touch' ? await this.stored(key) : write
    return found !== null && 'value' in found ? Buffer.from(found.value) : null
  }

  /**
   * Buffers a put. A condition that does not hold fails the transaction with `condition-failed`.
   */
  put(key: string, value: Uint8Array | string, options: OptionsOf<Put> = NO_OPTIONS): void {
    this.buffer(operationOf({ op: 'put', key, value }, options), options)
  }

  /** Buffers a delete. Conditions work as for `put`. */
  delete(key: string, options: OptionsOf<Delete> = NO_OPTIONS): void {
    this.buffer(operationOf({ op: 'delete', key }, options), options)
  }

  /** Buffers a new TTL. An absent key fails the transaction with `condition-failed`. */
  touch(key: string, ttlMs: number, options: Pick<Touch, 'condition'> = NO_OPTIONS): void {
    this.buffer(operationOf({ op: 'touch', key, ttlMs }, options), options)
  }

  /** The versions read so far, which the commit validates. */
  get checks(): readonly Check[] {
    return [...this.read].map(([key, entry]) => ({ key, version: entry?.version ?? 0 }))
  }

  /** The buffered writes, one per key. */
  get operations(): readonly Write[] {
    return [...this.written.values()]
  }

  /**
   * Ends the transaction once the callback has returned. Resolves to the error of the first write
   * condition that does not hold, or to null. Keys with conditions are read, so the commit checks
   * their versions like those of any other read.
   */
  async close(): Promise<ShardglassError | null> {
    this.isClosed = true
    const errors = this.conditions.map(async ([key, condition]) => {
      const version = (await this.stored(key))?.version ?? 0
      return holds(condition, version) ? null : conditionError(version)
    })
    return (await Promise.all(errors)).find(error => error !== null) ?? null
  }

  private async stored(key: string): Promise<Entry | null> {
    if (!this.read.has(key)) {
      const entry = await this.clerk.get(key)
      // Concurrent reads of one key all return the first response: only one version is checked.
      if (!this.read.has(key)) this.read.set(key, entry)
    }
    return this.read.get(key) ?? null
  }

  private buffer({ condition, ...write }: Write, options: object): void {
    if (this.isClosed) {
      throw new ArgumentError('the transaction has ended: write before its callback returns')
    }
    const misplaced = Object.keys(options).find(name => CALL_OPTIONS.has(name))
    if (misplaced !== undefined) throw new ArgumentError(`${misplaced} is an option of transact`)
    keyBytes(write.key) // throws on an invalid key
    if (condition !== undefined) this.require(write.key, condition)
    if (write.op === 'touch') this.require(write.key, { ifPresent: true })
    this.written.set(write.key, mergeWrites(this.written.get(write.key), write))
  }

  /**
   * Registers a write's condition for `close` to check. If the transaction has already written the
   * key, that write decides at once whether the key exists. A version is still compared with the
   * stored key after a buffered put, which has no version yet.
   */
  private require(key: string, condition: WriteCondition): void {
    const earlier = this.written.get(key)
    if (earlier?.op === 'delete') {
      if (!holds(condition, 0)) throw conditionError(0)
    } else if (earlier === undefined || 'ifVersion' in condition) {
      this.conditions.push([key, condition])
    } else if ('ifAbsent' in condition) throw conditionError(null)
  }
}

/**
 * Merges a write with the transaction's earlier write of the same key. The later write wins, except
 * that a put with `keepTtl` keeps the expiry that the earlier write has left, and a touch
 * keeps an earlier put's value.
 */
function mergeWrites(earlier: Write | undefined, write: Write): Write {
  if (write.op === 'touch' && earlier?.op === 'put') {
    return { ...write, op: 'put', value: earlier.value }
  }
  if (earlier === undefined || write.op !== 'put' || write.keepTtl !== true) return write
  return { ...earlier, op: 'put', value: write.value }
}

function holds(condition: WriteCondition, version: number): boolean {
  if ('ifVersion' in condition) return version === condition.ifVersion
  return 'ifAbsent' in condition ? version === 0 : version > 0
}
