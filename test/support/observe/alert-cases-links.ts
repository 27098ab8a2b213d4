// Cases of the alerts on links and clocks.

import { type AlertCase, of } from './alert-series.ts'

const LINK = 'link="1/0 1/1", hosts="a and b"'
const failing = (replica: number, state: string) => ({
  [of('link_is_failing', { replica }, `${LINK}, state="${state}"`)]: '1x100',
})
const clock = (offset: number, uncertainty: number) => ({
  [of('clock_offset_seconds', {}, 'host="a"')]: `${offset}x100`,
  [of('clock_uncertainty_seconds', {}, 'host="a"')]: `${uncertainty}x100`,
})

function lasting(alert: AlertCase['alert'], metric: string): AlertCase {
  const series = (values: string) => ({ [of(metric, {}, LINK)]: values })
  return {
    alert,
    fires: { what: 'it lasts', series: series('0.3x100'), at: '2m' },
    spares: { what: 'it ends after 20 s', series: series('0.3x4 stale'), at: '70s' },
  }
}

export const LINK_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassLinkBroken',
    fires: {
      what: 'neither end reaches the other',
      series: { ...failing(0, 'unreachable'), ...failing(1, 'unreachable') },
      at: '2m',
    },
    spares: { what: 'the peer is down', series: failing(0, 'unreachable'), at: '2m' },
  },
  lasting('ShardglassLinkLossy', 'link_loss_ratio'),
  lasting('ShardglassLinkSlow', 'link_round_trip_seconds'),
  {
    alert: 'ShardglassClockOffset',
    fires: { what: 'it is ten minutes ahead', series: clock(600, 0.002), at: '2m' },
    spares: { what: 'a stalled ping may explain it', series: clock(2, 2), at: '2m' },
  },
]
