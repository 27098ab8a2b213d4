// A heat map of operations by shard (downwards) and time (to the right). Darker is busier.

import type { Heat } from '../model/metrics-reader.ts'
import { short, time } from './format.ts'
import { markup } from './html.ts'
import { Empty, Panel } from './layout.tsx'
import { round } from './svg.ts'

const LEVELS = 5
/** The length of the time axis, in SVG units. */
const WIDTH = 180
const HOTTEST = 5

export function HeatMap({
  heat,
  shards,
}: {
  readonly heat: readonly Heat[]
  readonly shards: number
}) {
  const max = Math.max(0, ...heat.map(({ rates }) => Math.max(0, ...rates.values())))
  const [first, last] = [heat[0], heat.at(-1)]
  if (first === undefined || last === undefined || max === 0) {
    return (
      <Panel title="Hot shards" note="key operations by shard">
        <Empty>
          No key operation was seen yet, or there are too many shards for nodes to count by shard.
        </Empty>
      </Panel>
    )
  }
  const hottest = [...last.rates].sort((one, other) => other[1] - one[1]).slice(0, HOTTEST)
  return (
    <Panel
      title="Hot shards"
      note={`darker is busier; the peak is ${short(max)} operations per second`}
    >
      {markup(picture(heat, shards, max))}
      <p class="dim">{`${time(first.since)} to ${time(last.at)}, shard 0 at the top.`}</p>
      <p>
        {'At the end: '}
        {hottest.length === 0 ? 'none' : null}
        {hottest.map(([shard, rate]) => (
          <>
            <a href={`/shards/${shard}`}>{`shard ${shard}`}</a> {`${short(rate)}/s `}
          </>
        ))}
      </p>
    </Panel>
  )
}

/** Builds the SVG with one path per shade: a rectangle per cell would be thousands of elements. */
function picture(shown: readonly Heat[], shards: number, max: number): string {
  const start = shown[0]?.since ?? 0
  const perMs = WIDTH / Math.max(1, (shown.at(-1)?.at ?? 0) - start)
  const paths = Array.from({ length: LEVELS }, () => '')
  for (const { since, at, rates } of shown) {
    const [left, width] = [round((since - start) * perMs), round((at - since) * perMs)]
    for (const [shard, rate] of rates) {
      const level = levelOf(rate, max)
      paths[level] += `M${left} ${shard}h${width}v1h-${width}z`
    }
  }
  const drawn = paths.map((path, level) => `<path class="heat${level + 1}" d="${path}"/>`)
  const label = `Operations by shard and time; the hottest shards are listed below`
  return `<svg class="heat" viewBox="0 0 ${WIDTH} ${Math.max(1, shards)}" preserveAspectRatio="none" role="img" aria-label="${label}">${drawn.join('')}</svg>`
}

/** A level from 0 to 4 on a log scale, so that one very hot shard does not hide the others. */
export function levelOf(rate: number, max: number): number {
  const share = Math.log1p(rate) / Math.log1p(max)
  return Math.min(LEVELS - 1, Math.max(0, Math.ceil(share * LEVELS) - 1))
}
