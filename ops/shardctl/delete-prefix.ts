// `shardctl del --prefix`: lists and deletes keys in small steps, to keep other clients' latency
// low.

import { createInterface } from 'node:readline/promises'
import type { Clerk, ListedKey, ListOptions } from '../../server/client/clerk.ts'
import { escaped } from '../../server/process/log.ts'
import { Batches } from './batches.ts'
import { CODE, type Session, sayFailure, show, UsageError } from './session.ts'

/** After this many keys per shard on average, list each shard separately. */
const PER_SHARD_THRESHOLD = 10
/** Keys per list request. Other requests wait while a leader lists them. */
const PAGE_KEYS = 200

export type PrefixFlags = {
  readonly yes?: boolean
  readonly fast?: boolean
  readonly skipLost?: boolean
}

type Selection = { readonly prefix: string; readonly skipLost: boolean }

/** Deletes all keys with the prefix, after a confirmation. */
export async function deleteKeys(
  session: Session,
  prefix: string,
  { yes = false, fast = false, skipLost = false }: PrefixFlags,
): Promise<number> {
  if (prefix === '') throw new UsageError('--prefix must not be empty')
  const selection = { prefix, skipLost }
  if (!yes && !(await confirmed(session, selection))) return CODE.usage
  const batches = new Batches(session.clerk, { isThrottled: !fast })
  try {
    for await (const { key } of listUnordered(session.clerk, selection)) {
      await batches.add([{ op: 'delete', key }])
    }
    await batches.end()
  } catch (error) {
    if (!batches.mayHaveEffect) throw error
    const done = `at least ${batches.done} keys are deleted; the same command deletes the rest`
    const detail = `${error instanceof Error ? error.message : String(error)}; ${done}`
    sayFailure({ code: 'not-deleted', detail, outcome: 'unknown' }, session.isJson)
    return CODE.unavailable
  }
  show(session, { deleted: batches.done }, `${batches.done} keys deleted`)
  return CODE.ok
}

/**
 * Lists the selected keys in any order. After many keys it switches to one list per shard, because
 * a page over all shards blocks a leader much longer.
 */
async function* listUnordered(clerk: Clerk, selection: Selection): AsyncGenerator<ListedKey> {
  const shards = (await clerk.config())?.shards.length ?? Number.POSITIVE_INFINITY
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
  clerk: Clerk,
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

async function confirmed(session: Session, selection: Selection): Promise<boolean> {
  if (!process.stdin.isTTY) {
    throw new UsageError('--prefix deletes many keys: pass --yes when not running in a terminal')
  }
  const count = await session.clerk.count(selection)
  const lines = createInterface({ input: process.stdin, output: process.stderr })
  const answer = await lines.question(
    `Delete ${count} keys that begin with ${escaped(selection.prefix)}? [y/N] `,
  )
  lines.close()
  return /^y(es)?$/i.test(answer.trim())
}
