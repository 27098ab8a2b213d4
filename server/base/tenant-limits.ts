// The limits that an operator has set for tokens, keyspaces and prefixes of native keys. They travel
// with the tokens as one list, of which the latest copy wins.

import { integer, list, object, oneOf, optional, text, uint, type ValueOf } from './schema.ts'

export const LIMITED_KINDS = ['token', 'keyspace', 'prefix'] as const
/** Each holds at one front or host process. */
export const TRAFFIC_LIMITS = [
  'callsPerSecond',
  'bytesPerSecond',
  'connections',
  'watchers',
] as const
export const LIMIT_NAMES = [...TRAFFIC_LIMITS, 'quota'] as const
export type LimitName = (typeof LIMIT_NAMES)[number]

/** Every process keeps the whole list. */
export const LIMITED_MAX = 2_000
/** Each write is compared with every prefix, and each prefix is measured by itself. */
export const LIMITED_PREFIXES_MAX = 100
export const LIMITED_NAME_LENGTH_MAX = 256

const amount = optional<number | undefined>(integer(0, Number.MAX_SAFE_INTEGER))

/** As a change, it removes the limits that are 0, and leaves those that are absent. */
export const tenantLimits = object({
  kind: oneOf(...LIMITED_KINDS),
  name: text(LIMITED_NAME_LENGTH_MAX),
  callsPerSecond: amount,
  bytesPerSecond: amount,
  connections: amount,
  watchers: amount,
  /** The bytes of a prefix's keys and values. A keyspace has its quota in its header. */
  quota: amount,
})
export type TenantLimits = ValueOf<typeof tenantLimits>

/** `at` is the time of the last change, in ms since 1970. */
export const limitList = object({ at: uint, entries: list(tenantLimits, LIMITED_MAX) })
export type LimitList = ValueOf<typeof limitList>

export function laterLimits(one?: LimitList, other?: LimitList): LimitList | undefined {
  return (other?.at ?? 0) > (one?.at ?? 0) ? other : one
}

/** The list after the change, or why the change is refused. */
export function changedLimits(
  before: LimitList | undefined,
  change: TenantLimits,
  wallMs: number,
): LimitList | string {
  const { kind, name } = change
  const { at = 0, entries: all = [] } = before ?? {}
  const own = all.find(one => one.kind === kind && one.name === name)
  const amounts = LIMIT_NAMES.map(limit => [limit, change[limit] ?? own?.[limit]] as const)
  const kept = amounts.filter(([, value]) => value)
  const entries = all.filter(one => one !== own)
  if (kept.length > 0) entries.push({ kind, name, ...Object.fromEntries(kept) })
  if (entries.length > LIMITED_MAX)
    return `at most ${LIMITED_MAX} tokens, keyspaces and prefixes can have limits`
  if (entries.filter(one => one.kind === 'prefix').length > LIMITED_PREFIXES_MAX)
    return `at most ${LIMITED_PREFIXES_MAX} prefixes can have a quota`
  return { at: Math.max(wallMs, at + 1), entries }
}
