// Restores keys into a live cluster with ordinary writes, which watchers see. Each is conditional
// on the version that was compared, so it never overwrites what a client has written since.

import type { Clerk, Operation } from '../../../server/client/clerk.ts'
import type { Difference } from './differences.ts'
import type { Pace } from './replay.ts'
import type { Target } from './target.ts'

export type Policy = {
  /** Whether keys that exist in the cluster keep their values. */
  readonly onlyMissing?: boolean
  /** Whether keys that the backup does not have are deleted. */
  readonly deleteExtra?: boolean
}

/** Counts of keys. A key is `skipped` if a client wrote it between the comparison and our write. */
export type Applied = { written: number; deleted: number; skipped: number }

/** Batches are small, because other clients wait behind each one. */
const BATCH_KEYS = 500
const BATCH_BYTES = 256 * 1024
/** The most batches in flight. Each key is in one batch, so their order does not matter. */
const IN_FLIGHT_MAX = 3

/** The write that resolves a difference; null if the key stays as it is. */
export function operationFor(
  difference: Difference,
  policy: Policy,
  nowMs: number,
): Operation | null {
  const { type, key } = difference
  if (type === 'extra' && policy.deleteExtra) {
    return { op: 'delete', key, condition: { ifVersion: difference.version } }
  }
  if (type !== 'missing' && (type !== 'changed' || policy.onlyMissing)) return null
  const { value, expiresAt } = difference.saved
  const ttlMs = expiresAt === null ? undefined : expiresAt - nowMs
  if (ttlMs !== undefined && ttlMs <= 0) return null
  const condition =
    type === 'missing' ? ({ ifAbsent: true } as const) : { ifVersion: difference.version }
  return { op: 'put', key, value, ttlMs, condition }
}

export async function applyDifferences(
  clerk: Pick<Clerk, 'batch'>,
  differences: AsyncIterable<Difference>,
  options: Policy & Pick<Pace, 'throttle'> & Pick<Target, 'now'>,
): Promise<Readonly<Applied>> {
  const applied: Applied = { written: 0, deleted: 0, skipped: 0 }
  const batch: Difference[] = []
  const inFlight: Promise<void>[] = []
  let bytes = 0
  const flush = async (): Promise<void> => {
    if (inFlight.length === IN_FLIGHT_MAX) await inFlight.shift()
    await options.throttle?.(bytes)
    bytes = 0
    // Build the operations after the throttle's wait, so that the wait counts against the TTLs.
    const operations = batch
      .splice(0)
      .flatMap(one => operationFor(one, options, options.now()) ?? [])
    const sending = send(clerk, operations, applied)
    sending.catch(() => undefined) // a later flush reports it
    inFlight.push(sending)
  }
  try {
    for await (const difference of differences) {
      if (operationFor(difference, options, options.now()) === null) continue
      bytes += difference.key.length + ('saved' in difference ? difference.saved.value.length : 0)
      if (batch.push(difference) >= BATCH_KEYS || bytes >= BATCH_BYTES) await flush()
    }
    await flush()
    await Promise.all(inFlight)
  } finally {
    await Promise.allSettled(inFlight)
  }
  return applied
}

async function send(
  clerk: Pick<Clerk, 'batch'>,
  operations: readonly Operation[],
  applied: Applied,
): Promise<void> {
  for (const [index, result] of (await clerk.batch(operations)).entries()) {
    if (result.type === 'failed') throw result.error
    if (result.type !== 'written') applied.skipped += 1
    else applied[operations[index]?.op === 'delete' ? 'deleted' : 'written'] += 1
  }
}
