// A viewer's time zone, and the conversions between its clocks and UTC. Models, links and JSON forms
// are in UTC throughout: only what a viewer reads and types is converted.

import { luxon } from '../../ops/archive/times.ts'

export type TimeZone = {
  /** The IANA name, such as `Europe/Berlin`. It has no character that HTML or a cookie escapes. */
  readonly name: string
  /** The offset from UTC at a given time, in ms. */
  readonly offsetAt: (atMs: number) => number
}

export const UTC: TimeZone = { name: 'UTC', offsetAt: () => 0 }

const NAME = /^[a-z][\w/+-]{0,63}$/i
const DAY_MS = 86_400_000
/** Name → zone, since making one takes a millisecond. There are about 600, in any spelling. */
const known = new Map<string, TimeZone>([[UTC.name, UTC]])
const KNOWN_MAX = 1_000

/** ICU, and so Node.js and Chromium, still calls these zones by names that IANA has replaced. */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ['Africa/Asmera', 'Africa/Asmara'],
  ['America/Buenos_Aires', 'America/Argentina/Buenos_Aires'],
  ['America/Coral_Harbour', 'America/Atikokan'],
  ['America/Godthab', 'America/Nuuk'],
  ['Asia/Calcutta', 'Asia/Kolkata'],
  ['Asia/Katmandu', 'Asia/Kathmandu'],
  ['Asia/Rangoon', 'Asia/Yangon'],
  ['Asia/Saigon', 'Asia/Ho_Chi_Minh'],
  ['Atlantic/Faeroe', 'Atlantic/Faroe'],
  ['Europe/Kiev', 'Europe/Kyiv'],
  ['Pacific/Enderbury', 'Pacific/Kanton'],
  ['Pacific/Ponape', 'Pacific/Pohnpei'],
  ['Pacific/Truk', 'Pacific/Chuuk'],
])

/** The names of the zones from which a viewer chooses, in alphabetical order. */
export function zoneNames(): readonly string[] {
  return Intl.supportedValuesOf('timeZone')
    .map(name => RENAMED.get(name) ?? name)
    .sort()
}

/** Null if there is no such zone. */
export function zoneNamed(name: string | null | undefined): TimeZone | null {
  if (!name || !NAME.test(name)) return null
  const cached = known.get(name)
  if (cached !== undefined) return cached
  const rules = new (luxon().IANAZone)(name)
  if (!rules.isValid) return null
  const zone = {
    name: RENAMED.get(name) ?? name,
    offsetAt: (atMs: number) => 60_000 * rules.offset(atMs),
  }
  if (known.size < KNOWN_MAX) known.set(name, zone)
  return zone
}

/** What the zone's clocks show at `ms`, as the time at which clocks in UTC show the same. */
export function wallOf(ms: number, { offsetAt }: TimeZone): number {
  return ms + offsetAt(ms)
}

/** Whether the clocks show this time twice, because daylight saving time ends. */
export function isRepeated(ms: number, { offsetAt }: TimeZone): boolean {
  const before = offsetAt(ms - DAY_MS)
  const after = offsetAt(ms + DAY_MS)
  const shift = before - after
  return shift > 0 && offsetAt(ms - shift) !== offsetAt(ms + shift)
}

/** `UTC+2`, `UTC-3:30` or `UTC`. Unlike `CST`, it has one meaning, and `shardctl` reads it. */
export function offsetText(ms: number, { offsetAt }: TimeZone): string {
  const minutes = offsetAt(ms) / 60_000
  if (minutes === 0) return 'UTC'
  const rest = Math.abs(minutes) % 60
  const hours = Math.floor(Math.abs(minutes) / 60)
  return `UTC${minutes < 0 ? '-' : '+'}${hours}${rest === 0 ? '' : `:${String(rest).padStart(2, '0')}`}`
}
