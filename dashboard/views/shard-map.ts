// The shard map: one numbered cell per shard, coloured by group. Above NAMED_MAX shards, it becomes
// a single SVG with a small square per shard.

import { SHARD_EXACT_KEYS } from '../../server/base/limits.ts'
import type { GroupView } from '../model/groups.ts'
import { outagesOf } from '../model/shard-outages.ts'
import { bytes, plural, ranges, whole } from './format.ts'
import { escapeText, type Html, markup } from './html.ts'
import { colourOf } from './layout.tsx'

export type Cell = {
  readonly shard: number
  /** The owner in the configuration; 0 for none. */
  readonly gid: number
  /** `waiting`: a handoff is due but no key has arrived yet. `moving`: keys are arriving. */
  readonly phase: 'steady' | 'waiting' | 'moving'
  /** The group that still holds the data during a handoff. */
  readonly from: number | null
  readonly keys: number | null
  readonly bytes: number | null
  /** Why requests for the shard fail; null if no outage is known. */
  readonly outage: string | null
}

const NAMED_MAX = 1_024
const COLUMNS = 125
/** The outage list below the map shows at most this many causes. */
const CAUSES_SHOWN = 5
/** The outage list names at most this many shards per cause. */
const SHARDS_SHOWN = 32

/** Combines each shard's configured owner with the group that actually holds it. */
export function cellsOf(shards: readonly number[], groups: readonly GroupView[]): readonly Cell[] {
  const serving = new Map<number, { gid: number; keys: number; bytes: number }>()
  const awaited = new Map<number, { from: number; keys: number }>()
  for (const group of groups) {
    for (const { shard, phase, peer, keys, bytes: size } of group.held) {
      if (phase === 'serving') serving.set(shard, { gid: group.gid, keys, bytes: size })
      if (phase === 'awaited') awaited.set(shard, { from: peer, keys })
      if (phase === 'leaving' && !serving.has(shard))
        serving.set(shard, { gid: group.gid, keys, bytes: size })
    }
  }
  const outages = outagesOf(shards, groups)
  return shards.map((gid, shard) => {
    const place = serving.get(shard)
    const isHere = place === undefined || place.gid === gid
    const waits = awaited.get(shard)
    const isMoving = waits !== undefined && waits.keys > 0
    return {
      shard,
      gid,
      phase: isHere && waits === undefined ? 'steady' : isMoving ? 'moving' : 'waiting',
      from: waits?.from ?? (isHere ? null : (place?.gid ?? null)),
      keys: place?.keys ?? null,
      bytes: place?.bytes ?? null,
      outage: outages[shard] ?? null,
    }
  })
}

export type MapOptions = {
  readonly cells: readonly Cell[]
  /** A cell's link target; null for no links. */
  readonly href: ((shard: number) => string) | null
  /** Shards to highlight, such as those that differ between two configurations. */
  readonly marked?: ReadonlySet<number>
}

export function shardMap({ cells, href, marked }: MapOptions): Html {
  if (cells.length > NAMED_MAX) return markup(picture(cells) + outageList(cells))
  const items = cells.map(cell => {
    const { shard, gid, phase, from, outage } = cell
    const mark = marked?.has(shard) === true ? ' marked' : ''
    const where = from === null || from === gid ? `g${gid}` : `g${from}→g${gid}`
    const inner = `<b>${shard}${outage === null ? '' : ' ✕'}</b><i>${gid === 0 ? 'none' : where}</i>`
    const title = escapeText(titleOf(cell))
    const link = href === null ? inner : `<a href="${escapeText(href(shard))}">${inner}</a>`
    return `<li class="cell ${fillOf(cell)} ${phase}${mark}" title="${title}">${link}</li>`
  })
  return markup(`<ol class="map" aria-label="Shards">${items.join('')}</ol>${outageList(cells)}`)
}

function outageList(cells: readonly Cell[]): string {
  const byCause = new Map<string, number[]>()
  for (const { shard, outage } of cells) {
    if (outage === null) continue
    if (!byCause.has(outage)) byCause.set(outage, [])
    byCause.get(outage)?.push(shard)
  }
  const lines = [...byCause].slice(0, CAUSES_SHOWN).map(([cause, shards]) => {
    const listed =
      ranges(shards.slice(0, SHARDS_SHOWN)) + (shards.length > SHARDS_SHOWN ? ', …' : '')
    return `✕ ${plural(shards.length, 'shard is', 'shards are')} unavailable: ${cause} (${listed}).`
  })
  if (byCause.size > CAUSES_SHOWN)
    lines.push(`And ${plural(byCause.size - CAUSES_SHOWN, 'more cause')}.`)
  return lines.map(line => `<p class="bad">${escapeText(line)}</p>`).join('')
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
  for (let at = 0; at < cells.length; ) {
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
