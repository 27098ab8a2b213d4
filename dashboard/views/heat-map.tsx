// The timeline's heat map of key operations by shard (downwards) and time. Stronger is busier.

import type { Heat } from '../model/metrics-reader.ts'
import type { Interval } from '../model/time-range.ts'
import { short } from './format.ts'
import { HEIGHT, Strip, xOf, YAxis } from './plot.tsx'
import { round } from './svg.ts'

const LEVELS = 5
const HOTTEST = 3

export function HeatMap(props: {
  readonly heat: readonly Heat[]
  readonly shards: number
  readonly range: Interval
}) {
  const { heat, shards, range } = props
  const max = Math.max(0, ...heat.map(({ rates }) => Math.max(0, ...rates.values())))
  // Nodes do not count by shard in a cluster with many shards.
  if (max === 0) return null
  const hottest = [...(heat.at(-1)?.rates ?? [])].sort((one, other) => other[1] - one[1])
  return (
    <>
      <span>
        Hot shards of all groups
        {hottest.slice(0, HOTTEST).map(([shard, rate]) => (
          <small>
            <a href={`/shards/${shard}`}>{`shard ${shard}: ${short(rate)}/s`}</a>
          </small>
        ))}
      </span>
      <div class="chart">
        <YAxis labels={[String(Math.max(0, shards - 1)), 'shard 0']} />
        <Strip class="heat">
          <g transform={`scale(1 ${HEIGHT / Math.max(1, shards)})`}>
            {pathsOf(heat, range, max).map((path, level) => (
              <path class={`heat${level + 1}`} d={path} />
            ))}
          </g>
        </Strip>
      </div>
    </>
  )
}

/** One path per shade: a rectangle per cell would be thousands of elements. */
function pathsOf(heat: readonly Heat[], range: Interval, max: number): readonly string[] {
  const paths = Array.from({ length: LEVELS }, () => '')
  for (const { since, at, rates } of heat) {
    const left = xOf(since, range)
    const width = round(xOf(at, range) - left)
    for (const [shard, rate] of rates)
      paths[levelOf(rate, max)] += `M${left} ${shard}h${width}v1h-${width}z`
  }
  return paths
}

/** A level from 0 to 4 on a log scale, so that one very hot shard does not hide the others. */
export function levelOf(rate: number, max: number): number {
  const share = Math.log1p(rate) / Math.log1p(max)
  return Math.min(LEVELS - 1, Math.max(0, Math.ceil(share * LEVELS) - 1))
}
