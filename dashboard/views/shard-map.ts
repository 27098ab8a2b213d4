// The shard map: one numbered cell per shard, coloured by group, with its size and load if they are
// known. Above NAMED_MAX shards, it becomes a single SVG with a small square per shard.

import { SHARD_EXACT_KEYS } from '../../server/base/limits.ts'
import { type Cell, levelOf, type Peaks, peaksOf } from '../model/shard-cells.ts'
import { bytes, plural, ranges, short, whole } from './format.ts'
import { escapeText, type Html, markup } from './html.ts'
import { colourOf } from './layout.tsx'

export const NAMED_MAX = 1_024
const COLUMNS = 125
/** The outage list below the map shows at most this many causes. */
const CAUSES_SHOWN = 5
/** The outage list names at most this many shards per cause. */
const SHARDS_SHOWN = 32

export type MapOptions = {
  readonly cells: readonly Cell[]
  /** A cell's link target; null for no links. */
  readonly href: ((shard: number) => string) | null
  /** Shards to highlight, such as those that differ between two configurations. */
  readonly marked?: ReadonlySet<number>
  /** Gives each cell a checkbox named `shard`, and checks these. */
  readonly checked?: ReadonlySet<number>
}

export function shardMap(options: MapOptions): Html {
  const { cells, marked } = options
  if (cells.length > NAMED_MAX) return markup(picture(cells) + outageList(cells))
  const peaks = peaksOf(cells)
  const isMeasured = cells.some(cell => cell.bytes !== null)
  const items = cells.map(cell => {
    const { shard, gid, phase, from, outage } = cell
    const mark = marked?.has(shard) === true ? ' marked' : ''
    const hue = isMeasured ? ` hue${colourOf(gid)}` : ''
    const where = from === null || from === gid ? `g${gid}` : `g${from}→g${gid}`
    const name = `<b>${shard}${outage === null ? '' : ' ✕'}</b><i>${gid === 0 ? 'none' : where}</i>`
    const inner = controlOf(cell, name + (isMeasured ? figuresOf(cell, peaks) : ''), options)
    const title = escapeText(titleOf(cell))
    return `<li class="cell ${fillOf(cell)} ${phase}${mark}${hue}" title="${title}">${inner}</li>`
  })
  const list = `<ol class="map${isMeasured ? ' measured' : ''}" aria-label="Shards">`
  return markup(`${list}${items.join('')}</ol>${outageList(cells)}`)
}

function controlOf(cell: Cell, inner: string, { href, checked }: MapOptions): string {
  const { shard } = cell
  if (href !== null) return `<a href="${escapeText(href(shard))}">${inner}</a>`
  if (checked === undefined) return inner
  const state = checked.has(shard) ? ' checked' : ''
  return `<label>${inner}<input type="checkbox" name="shard" value="${shard}"${state}></label>`
}

function figuresOf({ bytes: size, load }: Cell, peaks: Peaks): string {
  const bar = (level: number, text: string) => `<small class="f${level}">${text}</small>`
  const rate = load === null ? '–' : `${short(load)}/s`
  return bar(levelOf(size, peaks.bytes), bytes(size)) + bar(levelOf(load, peaks.load), rate)
}

/** The unavailable shards by cause, as markup. */
export function outageList(cells: readonly Cell[]): string {
  const byCause = new Map<string, number[]>()
  for (const { shard, outage } of cells) {
    if (outage === null) continue
    if (!byCause.has(outage)) byCause.set(outage, [])
    byCause.get(outage)?.push(shard)
  }
  const causes = [...byCause]
  const brief = causes
    .slice(0, CAUSES_SHOWN)
    .map(([cause, shards]) => outageLine(cause, shards, SHARDS_SHOWN))
  const isCut =
    causes.length > CAUSES_SHOWN || causes.some(([, { length }]) => length > SHARDS_SHOWN)
  if (!isCut) return brief.join('')
  const all = causes.map(([cause, shards]) => outageLine(cause, shards, shards.length))
  const summary = `All unavailable shards, of ${plural(causes.length, 'cause')}`
  return `${brief.join('')}<details><summary>${summary}</summary>${all.join('')}</details>`
}

function outageLine(cause: string, shards: readonly number[], shown: number): string {
  const listed = ranges(shards.slice(0, shown)) + (shards.length > shown ? ', …' : '')
  const count = plural(shards.length, 'shard is', 'shards are')
  return `<p class="bad">${escapeText(`✕ ${count} unavailable: ${cause} (${listed}).`)}</p>`
}

function titleOf({ shard, gid, phase, from, keys, bytes: size, outage }: Cell): string {
  const owner = gid === 0 ? 'no group' : `group ${gid}`
  const way =
    phase === 'steady'
      ? ''
      : `, ${phase === 'moving' ? 'in transit' : 'waiting'} from group ${from ?? '?'}`
  const about = keys !== null && keys >= SHARD_EXACT_KEYS ? 'about ' : ''
  const amount = keys === null ? '' : `, ${about}${plural(keys, 'key')}, ${bytes(size)}`
  return `shard ${shard}: ${owner}${way}${amount}${outage === null ? '' : `; unavailable: ${outage}`}`
}

/** Builds the SVG with one path per colour, since ten thousand elements would take a megabyte. */
function picture(cells: readonly Cell[]): string {
  const columns = Math.min(COLUMNS, Math.ceil(Math.sqrt(cells.length * 2)))
  const rows = Math.ceil(cells.length / columns)
  const paths = new Map<string, string>()
  for (let at = 0; at < cells.length;) {
    const first = cells[at]
    if (first === undefined) break
    const tone = toneOf(first)
    const row = Math.floor(at / columns)
    let end = at + 1
    while (end < cells.length && Math.floor(end / columns) === row && toneOf(cells[end]) === tone)
      end += 1
    const run = `M${at % columns} ${row}h${end - at}v.9h-${end - at}z`
    paths.set(tone, (paths.get(tone) ?? '') + run)
    at = end
  }
  const drawn = [...paths].map(([tone, path]) => `<path class="${tone}" d="${path}"/>`)
  const moving = cells.filter(({ phase }) => phase !== 'steady').length
  const label = `${whole(cells.length)} shards by group, ${whole(moving)} in transit`
  return `<svg class="bigmap" viewBox="0 0 ${columns} ${rows}" role="img" aria-label="${label}">${drawn.join('')}</svg>`
}

function fillOf({ gid, outage }: Cell): string {
  return outage === null ? `g${colourOf(gid)}` : 'unavailable'
}

function toneOf(cell: Cell | undefined): string {
  return cell === undefined ? '' : `${fillOf(cell)}${cell.phase === 'steady' ? '' : ' moving'}`
}
