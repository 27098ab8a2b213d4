// Deletes all keys with a prefix: lists them, and deletes each page as one batch. The leaders size
// the pages and pace the requests. It does not call `DELETE /v1/keys`, because its own batches take
// effect at most once, which keeps the count exact.

import { Fifo } from '../../base/fifo.ts'
import { ArgumentError, CALL_OPTIONS, checkOptions, isBoolean, isText } from '../arguments.ts'
import type { CallOptions } from '../calls/retry.ts'
import { brandError } from '../error-brand.ts'
import { ShardglassError } from '../problem.ts'
import { Batches } from './batches.ts'
import type { BulkKeys } from './bulk-keys.ts'
import type { ListOptions } from './list.ts'

export type DeletePrefixOptions = CallOptions & {
  /** Delete at full speed. By default, the delete yields to other clients. */
  readonly fast?: boolean
  /** Skip shards whose data was lost in a disaster. Otherwise the call fails with `shard-lost`. */
  readonly skipLost?: boolean
}

/** After this many keys per shard on average, list each shard separately. */
const PER_SHARD_THRESHOLD = 10
/** The shards that are worked on at a time. */
const LANES = 4
const OPTIONS = new Map([...CALL_OPTIONS, ['fast', isBoolean], ['skipLost', isBoolean]])

/** A delete by prefix that broke off after it may have deleted keys. It has its cause's code. */
export class PartialDeleteError extends ShardglassError {
  /** At least this many keys were deleted. */
  readonly deleted: number

  constructor(cause: ShardglassError, deleted: number) {
    const { code, status } = cause
    const detail = `${cause.detail}; at least ${deleted} keys are deleted`
    super({ code, status, detail, cause, outcome: 'unknown' })
    this.deleted = deleted
  }
}
brandError(PartialDeleteError, 'PartialDeleteError')

/** Implements `Clerk.deletePrefix`. */
export async function deletePrefix(
  keysFor: (pacedAs?: 'delete') => BulkKeys,
  prefix: string,
  options: DeletePrefixOptions,
): Promise<number> {
  checkOptions(options, OPTIONS)
  if (typeof prefix !== 'string' || prefix === '') {
    throw new ArgumentError('the prefix of a delete must be a string that is not empty')
  }
  const { fast = false, skipLost = false, ...call } = options
  checkOptions({ prefix }, new Map([['prefix', isText]]))
  const deletion = new Deletion(keysFor(fast ? undefined : 'delete'), call)
  try {
    await deletion.run({ prefix, skipLost, ...call })
  } catch (error) {
    if (!deletion.mayHaveEffect || !(error instanceof ShardglassError)) throw error
    throw new PartialDeleteError(error, deletion.deleted)
  }
  return deletion.deleted
}

class Deletion {
  deleted = 0
  mayHaveEffect = false
  private readonly keys: BulkKeys
  private readonly call: CallOptions

  constructor(keys: BulkKeys, call: CallOptions) {
    this.keys = keys
    this.call = call
  }

  /** After many keys it lists each shard alone: a page over all blocks a leader much longer. */
  async run(selection: ListOptions): Promise<void> {
    const shards = (await this.keys.config(this.call))?.shards.length ?? Number.POSITIVE_INFINITY
    let rest: ListOptions | null = selection
    while (rest !== null && this.deleted < shards * PER_SHARD_THRESHOLD)
      rest = await this.deletePage(rest)
    if (rest === null) return
    const lists = new Fifo<ListOptions>()
    for (let shard = 0; shard < shards; shard++) lists.push({ ...rest, shard })
    await this.deleteInTurns(lists)
  }

  /**
   * Takes the lists round-robin. A read must skip each recently deleted key of its shard, so
   * deletions should not pile up in one shard. Rejects only when no batch is in flight.
   */
  private async deleteInTurns(lists: Fifo<ListOptions>): Promise<void> {
    const errors: unknown[] = []
    const lane = async (): Promise<void> => {
      for (let list = lists.shift(); list && errors.length === 0; list = lists.shift()) {
        const rest = await this.deletePage(list)
        if (rest !== null) lists.push(rest)
      }
    }
    await Promise.all(
      Array.from({ length: LANES }, () => lane().catch(error => errors.push(error))),
    )
    if (errors.length > 0) throw errors[0]
  }

  /** Deletes the first page of a list. Returns the rest of the list, or null at its end. */
  private async deletePage(list: ListOptions): Promise<ListOptions | null> {
    const { keys, next } = await this.keys.page(list)
    const batches = new Batches({ batch: operations => this.keys.batch(operations, this.call) })
    try {
      await batches.add(keys.map(({ key }) => ({ op: 'delete', key })))
      await batches.end()
    } finally {
      this.deleted += batches.done - batches.absent
      this.mayHaveEffect ||= batches.mayHaveEffect
    }
    return next === null ? null : { ...list, after: next }
  }
}
