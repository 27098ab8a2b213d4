// Converts a node's result into what a Clerk method returns or throws.

import { ShardglassError } from '../problem.ts'
import type { Result } from './operation.ts'

/** A key's value, and the version to use in a conditional write. */
export type Entry = {
  readonly value: Buffer
  readonly version: number
  /** Remaining TTL; absent if the key does not expire. */
  readonly ttlMs?: number
}

export function entryOf(result: Result): Entry | null {
  if (result.type !== 'value') return null
  const { value, version, ttlMs } = result
  return ttlMs === undefined ? { value, version } : { value, version, ttlMs }
}

/** A counter after an add. */
export type Counter = {
  readonly value: number
  readonly version: number
  /** Remaining TTL; absent if the counter does not expire. */
  readonly ttlMs?: number
}

export function counterOf(result: Result): Counter {
  const version = versionOf(result)
  const entry = entryOf(result)
  return entry === null ? { value: 0, version } : { ...entry, value: Number(String(entry.value)) }
}

export function writtenOf(result: Result): { readonly version: number } {
  return { version: versionOf(result) }
}

export function keyExisted(result: Result): boolean {
  if (result.type === 'noSuchKey') return false
  // Throws if the write's condition failed.
  versionOf(result)
  return true
}

export function versionOf(result: Result): number {
  if (result.type === 'written' || result.type === 'value') return result.version
  if (result.type === 'conditionFailed') throw conditionError(result.version)
  const detail = 'the key does not exist'
  throw new ShardglassError({ code: 'no-such-key', detail, outcome: 'not_applied', status: 404 })
}

/**
 * The error for a write whose condition does not hold. `version` is the key's current version: 0 if
 * the key is absent, null if it is not known.
 */
export function conditionError(version: number | null): ShardglassError {
  const detail = `the condition does not hold: the key is at version ${version ?? 'unknown'}`
  return new ShardglassError({
    code: 'condition-failed',
    detail,
    outcome: 'not_applied',
    status: 412,
  })
}
