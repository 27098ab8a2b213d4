// One call of Lock or Campaign: it puts its key, waits until that is first, and takes the key back if
// the call ends before.
//
// Calls with one lease share one key, and a client may repeat its call at another front while this
// one has yet to notice the hang-up. Deleting the key then could give the lock two holders. So a
// repeated call writes the key again, and a call deletes only what it was the last to write. A
// repeated call also leaves a key that is first, of which an earlier call may have told its client.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { type Op, spanOfKey, txnOf } from '../../shardkv/keyspaces/calls.ts'
import type { Outcome, Page } from '../../shardkv/keyspaces/results.ts'
import { limitsFor } from '../limits.ts'
import { readPage } from '../pages.ts'
import { putFor, spanOf } from '../requests.ts'
import { run, type Scope } from '../scope.ts'
import { PUT_REQUEST } from '../wire/messages.ts'
import { hasRevision, keyOf, keyScanOf, keysOf } from './keys.ts'
import { type Place, Queue } from './queue.ts'
import { isPassing, persistently, RETRY_MS, type Wait } from './wait.ts'

export type Claim = {
  readonly name: ByteString
  readonly lease: bigint
  /** Null for a lock, whose key keeps the value that it has. */
  readonly value: Uint8Array | null
}

/** `modRevision` is that of the call's own write. */
export type Written = Place & { readonly modRevision: number }

/** `revision` is one at which the key was first. */
export type Held = Written & { readonly revision: number }

/** After this long without its group, a front leaves an abandoned key to its lease. */
const WITHDRAW_MS = 10 * 60_000

/**
 * Resolves to null if the key is gone, as when its lease has ended. Once the signal is aborted, it
 * withdraws the key and then rejects.
 */
export async function contend(wait: Wait, claim: Claim): Promise<Held | null> {
  const queue = Queue.use(wait.feed, claim.name)
  try {
    const { written, isAlone } = await enqueue(wait.scope, claim, queue.isUnused)
    try {
      const revision = isAlone
        ? written.modRevision
        : await queue.turnOf(written, wait, () => confirm(wait, written))
      wait.signal.throwIfAborted()
      return revision === null ? null : { ...written, revision }
    } catch (error) {
      await withdraw(wait.scope, queue, written)
      throw error
    }
  } finally {
    queue.release()
  }
}

/** With `looksAround`, the same step finds out whether the name has no other key. */
async function enqueue(
  scope: Scope,
  { name, lease, value }: Claim,
  looksAround: boolean,
): Promise<{ readonly written: Written; readonly isAlone: boolean }> {
  const key = keyOf(name, lease)
  const request = { ...PUT_REQUEST.create(), key, lease, ...(value && { value }) }
  const put = putFor(request, await limitsFor(scope, PUT_REQUEST, request))
  const reads: Op[] = [keyScanOf(spanOfKey(key))]
  if (looksAround) reads.push({ ...keyScanOf(spanOf(keysOf(name))), take: 2 })
  const keeping = {
    compares: [hasRevision(key, 'create', 0)],
    failure: [...reads, { ...put, value: null, lease: null }],
  }
  const txn = { ...txnOf(...reads, put), ...(value === null && keeping) }
  const { revision, outcome } = await run(scope, txn, 'done')
  const [own, all] = pagesOf(outcome)
  const createRevision = own?.entries[0]?.createRevision ?? revision
  const isAlone = all?.next === null && all.entries.every(entry => entry.key === key)
  return { written: { key, createRevision, modRevision: revision }, isAlone }
}

function pagesOf(outcome: Outcome | null): readonly Page[] {
  assert(outcome?.type === 'txn', 'a transaction has its outcome')
  return outcome.outcomes.flatMap(one => (one.type === 'op' && one.page) || [])
}

/** The queue's copy may lag, so only a read shows that the key is still there. */
async function confirm(wait: Wait, place: Place): Promise<number | null> {
  const scan = keyScanOf(spanOfKey(place.key))
  const { revision, page } = await persistently(wait, () => readPage(wait.scope, scan))
  return page.entries[0]?.createRevision === place.createRevision ? revision : null
}

/** Never rejects: a key that stays ends with its lease. */
async function withdraw(caller: Scope, queue: Queue, written: Written): Promise<void> {
  const { environment } = caller.client
  const scope = { client: caller.client, context: { trace: caller.context.trace } }
  const endsAt = environment.nowMs() + WITHDRAW_MS
  while (environment.nowMs() < endsAt) {
    if (await tryWithdrawal(scope, queue, written).catch(error => !isPassing(error))) return
    await environment.idle(RETRY_MS)
  }
}

/** Resolves to whether nothing is left to do. */
async function tryWithdrawal(scope: Scope, queue: Queue, written: Written): Promise<boolean> {
  const { key, createRevision, modRevision } = written
  let deletion: Op = { type: 'delete', ...spanOfKey(key), wantsPrevious: false }
  if (modRevision !== createRevision) {
    queue.start()
    if (queue.revision < createRevision) return false
    const { first } = queue
    if (first === null || first.createRevision >= createRevision) return true
    const isAhead = hasRevision(first.key, 'create', first.createRevision)
    deletion = { ...txnOf(deletion), compares: [isAhead] }
  }
  const txn = { ...txnOf(deletion), compares: [hasRevision(key, 'mod', modRevision)] }
  const { outcome } = await run(scope, txn, 'done')
  assert(outcome?.type === 'txn', 'a transaction has its outcome')
  const [inner] = outcome.outcomes
  return inner?.type !== 'txn' || inner.isMet
}
