// `/charts.json`: the recorded metrics by group. The Timeline page draws them.

import { groupSeriesOf } from '../model/group-series.ts'
import { RECORDED_RANGE, rangeOf } from '../model/time-range.ts'
import { jsonPage } from '../page.ts'

export const charts = jsonPage({
  path: '/charts',
  role: 'monitor',
  section: 'timeline',
  async load({ services: { reader, recorder, nowMs, grafana }, query }) {
    const { config } = await reader.current()
    const range = rangeOf(query, nowMs(), { ...RECORDED_RANGE, span: '15m' })
    const { samples, stepMs } = await recorder.samples(range.from, range.to)
    const { series, more, heat } = groupSeriesOf(samples, null)
    return {
      ...{ range, stepMs, problem: recorder.problem, series, more, grafana },
      shards: config?.shards.length ?? 0,
      heat: heat.map(({ at, rates }) => ({ at, rates: Object.fromEntries(rates) })),
    }
  },
})
