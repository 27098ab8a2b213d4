// Parses time zones as people write them: UTC+2, CEST, Europe/Berlin. All input is in lower case.

import { DAY, HOUR } from '../../server/base/duration.ts'

/** A zone's offset from UTC at a given time, in ms. */
export type Offset = (atMs: number) => number

export const localOffset: Offset = atMs => -60_000 * new Date(atMs).getTimezoneOffset()

const DAY_MS = DAY / 1000
const HOUR_MS = HOUR / 1000

/** Abbreviations that `date` prints → hours ahead of UTC. Some stand for several zones. */
const ABBREVIATIONS: ReadonlyMap<string, readonly number[]> = new Map(
  Object.entries({
    ...{ wet: [0], west: [1], bst: [1], cet: [1], cest: [2], eet: [2], eest: [3], msk: [3] },
    ...{ wat: [1], cat: [2], sast: [2], eat: [3], ist: [5.5, 2, 1], idt: [3], pkt: [5] },
    ...{ wib: [7], hkt: [8], sgt: [8], jst: [9], kst: [9], nzst: [12], nzdt: [13] },
    ...{ awst: [8], acst: [9.5], acdt: [10.5], aest: [10], aedt: [11] },
    ...{ nst: [-3.5], ndt: [-2.5], ast: [-4, 3], adt: [-3], est: [-5], edt: [-4] },
    ...{ cst: [-6, 8, -5], cdt: [-5, -4], mst: [-7], mdt: [-6], pst: [-8, 8], pdt: [-7] },
    ...{ akst: [-9], akdt: [-8], hst: [-10] },
  }),
)

/**
 * Rewrites a trailing UTC+2 or CEST as +02:00. An ambiguous abbreviation is accepted only if it can
 * mean the local zone, whose offset from UTC is `localMs`.
 */
export function withNumericZone(text: string, localMs: number): string {
  return text
    .replace(
      /(?<![a-z/])(?:utc|gmt) *([+-])(\d\d?)(?::?(\d\d))?$/,
      (_, sign, hours, minutes = '00') => `${sign}${hours.padStart(2, '0')}:${minutes}`,
    )
    .replace(/(?<=\d *)[a-z]{3,4}$/, name => {
      const all = ABBREVIATIONS.get(name) ?? []
      const hours = all.length === 1 ? all[0] : all.find(one => one * HOUR_MS === localMs)
      if (hours === undefined) return name
      const clock = new Date(Math.abs(hours) * HOUR_MS).toISOString().slice(11, 16)
      return `${hours < 0 ? '-' : '+'}${clock}`
    })
}

/**
 * Splits a trailing IANA zone name off the wall-clock time before it; null if there is no such
 * name.
 */
export function splitNamedZone(text: string): { wall: string; offsetAt: Offset } | null {
  const [, wall, timeZone = ''] = /^(.*\d[:-]\d.*) ([a-z]+\/[\w/+-]+)$/.exec(text) ?? []
  if (wall === undefined) return null
  const offsetAt = offsetOf(timeZone)
  return offsetAt && { wall: wall.trim(), offsetAt }
}

/** The offset of the zone with this IANA name; null if there is no such zone. */
export function offsetOf(timeZone: string): Offset | null {
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
    return atMs => {
      const [, sign, hours = 0, minutes = 0] =
        /GMT([+-])(\d\d):(\d\d)/.exec(format.format(atMs)) ?? []
      return (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
    }
  } catch {
    return null
  }
}

/**
 * The zone's offset when its clocks show `wallMs`. An hour that is repeated at the end of daylight
 * saving time means its first occurrence.
 */
export function offsetAtWall(wallMs: number, offsetAt: Offset): number {
  const before = offsetAt(wallMs - DAY_MS)
  return offsetAt(wallMs - before) === before ? before : offsetAt(wallMs + DAY_MS)
}
