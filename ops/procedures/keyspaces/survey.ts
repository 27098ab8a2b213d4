// Finds out whether keys fit into a keyspace, before any of them is written.

import { collectAfter } from '../../../server/process/young-garbage.ts'
import type { LoadedKey } from '../../../server/shardkv/keyspaces/calls.ts'
import {
  GREATEST_LIMITS,
  LEAST_LIMITS,
  type Limits,
} from '../../../server/shardkv/keyspaces/limits.ts'
import type { Status } from '../../../server/shardkv/keyspaces/results.ts'
import { keyText } from '../../../server/telemetry/keys/key-text.ts'
import { bytesText, plural } from '../../cluster-state/format.ts'
import { RestoreError } from '../restore/target.ts'
import type { Pages } from './differences.ts'

type Listeners = {
  readonly onProgress: (keys: number) => void
  /** Gets each key that exceeds a limit. */
  readonly onNote: (text: string) => void
}

/** The most that the rows of a key take beside its value and three copies of its name. */
const KEY_ROWS_BYTES = 110
/** The characters of a key that a message shows. */
const SHOWN_MAX = 120

/** Resolves to the number of keys, and throws unless all of them fit. */
export async function checkFit(
  source: Pages,
  { name, status }: { readonly name: string; readonly status: Status },
  { onProgress, onNote }: Listeners,
): Promise<number> {
  const { quota, limits = LEAST_LIMITS } = status
  let keys = 0
  let bytes = 0
  let oversized = 0
  for await (const page of source) {
    for (const entry of page) {
      bytes += rowBytesOf(entry)
      collectAfter(entry.value.length)
      const excess = excessOf(entry, limits, name)
      if (excess === null) continue
      oversized += 1
      onNote(excess)
    }
    keys += page.length
    onProgress(keys)
  }
  const causes = [
    ...(oversized > 0 ? [`found ${plural(oversized, 'key')} beyond the limits of ${name}`] : []),
    ...(bytes >= quota ? [overQuota(name, quota, `${bytesText(bytes)} do not fit`).message] : []),
  ]
  if (causes.length === 0) return keys
  throw new RestoreError('conflict', `nothing was copied: ${causes.join(', and ')}`)
}

/** At least as much as the key counts against a quota. */
export function rowBytesOf({ key, value, lease }: LoadedKey): number {
  return KEY_ROWS_BYTES + (lease === 0n ? 2 : 3) * key.length + value.length
}

export function overQuota(name: string, quota: number, what: string): RestoreError {
  const advice = `raise it with shardctl keyspace set ${name} --quota SIZE`
  return new RestoreError('conflict', `${what} into the quota of ${bytesText(quota)}: ${advice}`)
}

/** Why the keyspace cannot take this key, and what to do; null if it can. */
export function excessOf(
  { key, value, version }: LoadedKey,
  limits: Limits,
  name: string,
): string | null {
  const isLongKey = key.length > limits.keyBytes
  if (!isLongKey && (version === 0 || value.length <= limits.requestBytes)) return null
  const [what, bytes, limit] = isLongKey
    ? (['the key', key.length, 'keyBytes'] as const)
    : (['the value of', value.length, 'requestBytes'] as const)
  const text = keyText(key)
  const shown = JSON.stringify(text.length > SHOWN_MAX ? `${text.slice(0, SHOWN_MAX)}…` : text)
  const size = `${what} ${shown} has ${bytes} bytes, and the limit is ${limits[limit]}`
  if (bytes > GREATEST_LIMITS[limit]) return `${size}: delete or shorten it at the source`
  if (isLongKey) return `${size} below cluster version 7: see shardctl upgrade`
  return `${size}: raise it with shardctl keyspace set ${name} --max-request-bytes SIZE`
}
