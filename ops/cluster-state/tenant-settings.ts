// Parses and prints the settings of keyspaces and the limits of tenants, for shardctl and the dashboard.
// A mistake is a RangeError, which names the field by `labelOf` it.

import { ambiguityOf, microsIn, SECOND } from '../../server/base/duration.ts'
import { TTL_MS_MAX } from '../../server/base/limits.ts'
import { bytesIn } from '../../server/base/size.ts'
import { LIMIT_NAMES, type LimitName, type TenantLimits } from '../../server/base/tenant-limits.ts'
import type { ListedKeyspace, Settings } from '../../server/client/keyspaces/catalog.ts'
import { GREATEST_LIMITS, LEAST_LIMITS } from '../../server/shardkv/keyspaces/limits.ts'
import { bytesText } from './format.ts'

export type SettingName = 'quota' | 'retention' | 'maxTxnOps' | 'maxRequestBytes'
export type Texts<Name extends string> = { readonly [One in Name]?: string | undefined }
type LabelOf<Name extends string> = (name: Name) => string
type Parser = (text: string, label: string) => number

export const NO_LIMIT = 'none'
/** A smaller quota or rate is a forgotten unit. */
const QUOTA_BYTES_MIN = 1024 ** 2
const RATE_BYTES_MIN = 1024
const UNITS = { bare: 1, kilo: 1024 } as const

export function settingsOf(texts: Texts<SettingName>, labelOf: LabelOf<SettingName>): Settings {
  const parsed = (name: SettingName, parse: Parser): number | undefined =>
    texts[name] === undefined ? undefined : parse(texts[name], labelOf(name))
  return {
    quota: parsed('quota', quotaOf) ?? null,
    retentionMs: parsed('retention', retentionOf) ?? null,
    txnOps: parsed('maxTxnOps', txnOpsOf),
    requestBytes: parsed('maxRequestBytes', requestBytesOf),
  }
}

/** NO_LIMIT gives 0, which removes a limit. */
export function limitsOf(
  texts: Texts<LimitName>,
  labelOf: LabelOf<LimitName>,
): Pick<TenantLimits, LimitName> {
  const entries = LIMIT_NAMES.flatMap(name => {
    const text = texts[name]
    if (text === undefined) return []
    const parse = name === 'quota' ? quotaOf : name === 'bytesPerSecond' ? rateOf : countOf
    return [[name, text.trim().toLowerCase() === NO_LIMIT ? 0 : parse(text, labelOf(name))]]
  })
  return Object.fromEntries(entries)
}

export function requestLimitsOf(status: ListedKeyspace['status']): typeof LEAST_LIMITS {
  return status?.limits ?? LEAST_LIMITS
}

export function limitText(limits: TenantLimits | undefined, name: LimitName): string {
  const amount = limits?.[name]
  if (amount === undefined) return NO_LIMIT
  return name === 'quota' || name === 'bytesPerSecond' ? bytesText(amount) : String(amount)
}

/** 0 is refused, since it means "no limit" in some systems and "nothing" in others. */
function countOf(text: string, label: string): number {
  if (/^[1-9]\d{0,8}$/.test(text.trim())) return Number(text)
  throw new RangeError(
    `${label} must be a whole number from 1 to 999999999, or ${NO_LIMIT}, not "${text}"`,
  )
}

function rateOf(text: string, label: string): number {
  const bytes = bytesIn(text.replace(/\/s$/, ''), UNITS) ?? 0
  if (bytes >= RATE_BYTES_MIN && Number.isSafeInteger(bytes)) return bytes
  const sizes = `a size of 1kB or more, such as 10MB, or ${NO_LIMIT}`
  throw new RangeError(`${label} must be ${sizes}, not "${text}"`)
}

function txnOpsOf(text: string, label: string): number {
  const min = LEAST_LIMITS.txnOps
  const max = GREATEST_LIMITS.txnOps
  const count = /^\d+$/.test(text) ? Number(text) : 0
  if (count >= min && count <= max) return count
  throw new RangeError(`${label} must be a number from ${min} to ${max}, not "${text}"`)
}

function requestBytesOf(text: string, label: string): number {
  const bytes = bytesIn(text, UNITS) ?? 0
  if (bytes >= LEAST_LIMITS.requestBytes && bytes <= GREATEST_LIMITS.requestBytes) return bytes
  throw new RangeError(`${label} must be a size from 1.5MiB to 4MiB, such as 2MiB, not "${text}"`)
}

function quotaOf(text: string, label: string): number {
  const bytes = bytesIn(text, UNITS)
  if (bytes !== null && bytes >= QUOTA_BYTES_MIN && Number.isSafeInteger(bytes)) return bytes
  throw new RangeError(`${label} must be a size of 1MB or more, such as 8GB, not "${text}"`)
}

/** A bare number is refused: etcd's flag counts hours, and shardctl's others count seconds. */
function retentionOf(text: string, label: string): number {
  if (text.trim().toLowerCase() === 'never') return 0
  const ms = Number.isNaN(Number(text)) ? Math.round((microsIn(text, SECOND) ?? 0) / 1e3) : 0
  if (ms >= 1_000 && ms <= TTL_MS_MAX) return ms
  const rule = `${label} must be never, or from 1s to 10y with a unit, such as 2h, not "${text}"`
  throw new RangeError(ambiguityOf(text) ?? rule)
}
