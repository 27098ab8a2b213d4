// Cases of the alerts on the balancer.

import { type AlertCase, of } from './alert-series.ts'

const leader = (name: string, labels = '') => of(name, { role: 'shardmaster', group: 0 }, labels)
const OFF = leader('balancer_state', 'state="off"')
const BLOCKED = leader('balancer_state', 'state="blocked"')

const whileOff = (alert: string, series: Record<string, string>): AlertCase => ({
  alert,
  stepSeconds: 60,
  fires: { what: 'the balancer is off', series: { ...series, [OFF]: '1x100' }, at: '65m' },
  spares: { what: 'the balancer is on', series: { ...series, [OFF]: '0x100' }, at: '65m' },
})

export const BALANCER_CASES: readonly AlertCase[] = [
  whileOff('ShardglassGroupsUneven', {
    [leader('balancer_skew_ratio', 'weight="bytes"')]: '1x100',
  }),
  whileOff('ShardglassSpaceReclaimable', {
    [leader('balancer_reclaimable_bytes')]: '150000000x100',
  }),
  {
    alert: 'ShardglassBalancerBlocked',
    stepSeconds: 60,
    fires: { what: 'a disk stays too small', series: { [BLOCKED]: '1x100' }, at: '65m' },
    spares: { what: 'space was added', series: { [BLOCKED]: '1x5 0x100' }, at: '10m' },
  },
]
