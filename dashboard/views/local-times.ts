// Converts the times in rendered HTML to a viewer's time zone. Views write UTC, so all viewers share
// one rendering of a live part. Only the elements of times.tsx are converted. Users' text cannot
// contain those, since its angle brackets are escaped.

import { isRepeated, offsetText, type TimeZone, UTC, wallOf } from '../model/time-zone.ts'
import { isoOf } from './format.ts'

const TIME_ELEMENT = /<time datetime="([^"]+)">([^<]*)<\/time>/g
const ZONE_ELEMENT = '<span class="zone">UTC</span>'
/** Year, date, clock, seconds with their fraction, and zone. Only the clock is required. */
const TIME_TEXT = /(\d{4}-)?(\d\d-\d\d )?\d\d:\d\d(:\d\d(?:\.\d+)?)?( UTC)?/

export function withLocalTimes(html: string, zone: TimeZone): string {
  if (zone === UTC) return html
  return html
    .replaceAll(ZONE_ELEMENT, `<span class="zone">${zone.name}</span>`)
    .replace(TIME_ELEMENT, (_, iso: string, text: string) => {
      const utc = `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`
      return `<time datetime="${iso}" title="${utc}">${localText(text, Date.parse(iso), zone)}</time>`
    })
}

/**
 * Rewrites `text`, which gives `ms` in UTC, for `zone` and with the same fields. A time that the
 * zone has twice gets its offset.
 */
export function localText(text: string, ms: number, zone: TimeZone): string {
  return text.replace(TIME_TEXT, (_, year, date, seconds = '', suffix) => {
    const wall = isoOf(wallOf(ms, zone))
    const day = date === undefined ? '' : `${wall.slice(year === undefined ? 5 : 0, 10)} `
    const offset = suffix !== undefined || isRepeated(ms, zone) ? ` ${offsetText(ms, zone)}` : ''
    return day + wall.slice(11, 16) + seconds + offset
  })
}
