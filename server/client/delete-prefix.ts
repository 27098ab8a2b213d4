// Deletes all keys with a prefix: lists them and deletes them in small batches, to keep other
// clients' latency low. It does not call `DELETE /v1/keys`, because its own batches take effect
// at most once, which keeps the count exact, and because older nodes lack that route.

import { ArgumentError, CALL_OPTIONS, checkOptions, isBoolean } from './arguments.ts'
import { Batches } from './batches.ts'
import type { Clerk } from './clerk.ts'
import { brandError } from './error-brand.ts'
import type { ListedKey, ListOptions } from './list.ts'
import { ShardglassError } from './problem.ts'
import type { CallOptions } from './retry.ts'

export type DeletePrefixOptions = CallOptions & {
  /** Delete at full speed. By default, pauses leave most of the cluster's time to other clients. */
  readonly fast?: boolean
  /** Skip shards whose data was lost in a disaster. Otherwise the call fails with `shard-lost`. */
  readonly skipLost?: boolean
}

type Keys = Pick<Clerk, 'list' | 'batch' | 'config'>

/** After this many keys per shard on average, list each shard separately. */
const PER_SHARD_THRESHOLD = 10
/** Keys per list request. Other requests wait while a leader lists them. */
const PAGE_KEYS = 200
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
  clerk: Keys,
  prefix: string,
  options: DeletePrefixOptions,
): Promise<number> {
  checkOptions(options, OPTIONS)
  if (typeof prefix !== 'string' || prefix === '') {
    throw new ArgumentError('the prefix of a delete must be a string that is not empty')
  }
  const { fast = false, skipLost = false, ...call } = options
  const batch: Keys['batch'] = operations => clerk.batch(operations, call)
  const batches = new Batches({ batch }, { isThrottled: !fast })
  try {
    for await (const { key } of listUnordered(clerk, { prefix, skipLost, ...call }, call)) {
      await batches.add([{ op: 'delete', key }])
    }
    await batches.end()
  } catch (error) {
    await batches.abandon()
    if (!batches.mayHaveEffect || !(error instanceof ShardglassError)) throw error
    throw new PartialDeleteError(error, batches.done - batches.absent)
  }
  return batches.done - batches.absent
}

/**
 * Lists the selected keys in any order. After many keys it switches to one list per shard, because
 * a page over all shards blocks a leader much longer.
 */
async function* listUnordered(
  clerk: Keys,
  selection: ListOptions,
  call: CallOptions,
): AsyncGenerator<ListedKey> {
  const shards = (await clerk.config(call))?.shards.length ?? Number.POSITIVE_INFINITY
  let count = 0
  for await (const listed of clerk.list(selection)) {
    yield listed
    count += 1
    if (count < shards * PER_SHARD_THRESHOLD) continue
    const after = listed.key
    return yield* listRoundRobin(
      clerk,
      Array.from({ length: shards }, (_, shard) => ({ ...selection, after, shard })),
    )
  }
}

/**
 * Reads the lists round-robin. A read must skip each recently deleted key of its shard, so
 * deletions should not pile up in one shard.
 */
async function* listRoundRobin(
  clerk: Keys,
  lists: readonly ListOptions[],
): AsyncGenerator<ListedKey> {
  for (let left = lists; left.length > 0; ) {
    const unfinished: ListOptions[] = []
    for (const options of left) {
      let count = 0
      for await (const listed of clerk.list({ ...options, limit: PAGE_KEYS })) {
        yield listed
        count += 1
        if (count === PAGE_KEYS) unfinished.push({ ...options, after: listed.key })
      }
    }
    left = unfinished
  }
}
