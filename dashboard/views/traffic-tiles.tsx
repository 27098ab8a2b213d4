// The overview's answer to "are clients well?": requests, errors and latency, each with its trend.

import { FAILURE_CLASSES } from '../../ops/cluster-state/clients.ts'
import type { TrafficPoint } from '../model/traffic.ts'
import { micros, seconds, short } from './format.ts'
import { Chart, peakOf } from './plot.tsx'
import { GAP_MS } from './svg.ts'

/** The longest trend. A dashboard that has recorded less shows what it has. */
export const TREND_MS = 900_000

type TrafficProps = { readonly traffic: readonly TrafficPoint[]; readonly at: number }

const rate = (value: number): string => `${short(value)}/s`
const latency = (value: number): string => micros(value * 1e6)

export function TrafficTiles({ traffic, at }: TrafficProps) {
  const now = traffic.findLast(point => at - point.at <= GAP_MS)
  const common = { traffic, at, now }
  const idle = typeof now?.requests === 'number' ? 'none was timed' : 'unknown'
  return (
    <div class="vitals">
      <Tile
        {...common}
        title="Requests"
        figure="requests"
        unit={rate}
        href="/timeline?from=15m"
        detail={
          typeof now?.requests === 'number'
            ? `at the groups, over ${seconds(Math.round((now.at - now.since) / 1000))}`
            : 'unknown'
        }
      />
      <Tile
        {...common}
        title="Errors"
        figure="errors"
        unit={rate}
        href={
          now?.errors && now.errors !== now.failed
            ? `/clients?sort=${now.refused ? 'refused' : 'errors'}`
            : '/timeline?from=15m'
        }
        detail={errorDetail(now)}
        isBad={Boolean(now?.errors || now?.probeFailed)}
      />
      <Tile
        {...common}
        title="Latency, p99"
        figure="p99"
        unit={latency}
        href="/timeline?from=15m&view=groups"
        detail={now?.p50 ? `median ${latency(now.p50)}, in the slowest group` : idle}
      />
    </div>
  )
}

function errorDetail(now: TrafficPoint | undefined): string {
  const causes = [
    ...FAILURE_CLASSES.map(kind => now?.[kind] && `${rate(now[kind])} ${kind}`),
    // A dead group counts no errors, so only the probes show that its clients fail.
    now?.probeFailed && `${Math.ceil(100 * now.probeFailed)} % of probes fail`,
  ]
  return (
    causes.filter(Boolean).join(', ') || (now?.errors === 0 ? 'none failed or refused' : 'unknown')
  )
}

type TileProps = TrafficProps & {
  readonly now: TrafficPoint | undefined
  readonly title: string
  readonly figure: 'requests' | 'errors' | 'p99'
  readonly unit: (value: number) => string
  readonly detail: string
  readonly href: string
  readonly isBad?: boolean
}

function Tile({ traffic, at, now, title, figure, unit, detail, href, isBad }: TileProps) {
  const samples = traffic.map(point => ({ at: point.at, value: point[figure] }))
  const peak = peakOf(samples)
  const value = now?.[figure] ?? null
  const to = now?.at ?? at
  const from = Math.min(to - 60_000, traffic.find(({ requests }) => requests !== null)?.at ?? to)
  const tone = figure === 'errors' ? (peak ? 'bad' : 'dim') : 'accent'
  return (
    <a class="panel vital" id={`vital-${figure}`} href={href}>
      <h2>{title}</h2>
      <p class={isBad ? 'reading bad' : 'reading'}>
        <b>{value === null ? '–' : unit(value)}</b> <span>{detail}</span>
      </p>
      <Chart lines={[{ samples, tone }]} unit={unit} range={{ from, to }} isFilled />
      <p class="axis">
        <span>{`last ${Math.round((to - from) / 60_000)} min`}</span>{' '}
        <span>{peak ? `peak ${unit(peak)}` : ''}</span>
      </p>
    </a>
  )
}
