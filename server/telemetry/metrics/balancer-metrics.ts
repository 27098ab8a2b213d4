// The sources of the balancer's metrics.

import { BALANCER_STATES, type BalancerView } from '../../shardmaster/balancer/settings.ts'
import type { BALANCER_FAMILIES } from './families-balancer.ts'
import { by, type Sample, type SampleSource, type SourcesOf } from './metric-sources.ts'

/** `view` returns null unless this replica leads. */
export function balancerSources(
  view: () => BalancerView | null,
): SourcesOf<keyof typeof BALANCER_FAMILIES> {
  const of =
    (read: (balancer: BalancerView) => number | Iterable<Sample>): SampleSource =>
    () => {
      const balancer = view()
      return balancer === null ? [] : read(balancer)
    }
  return {
    balancer_state: of(({ state }) =>
      by(
        'state',
        BALANCER_STATES.map(one => [one, Number(one === state)]),
      ),
    ),
    balancer_skew_ratio: of(({ bytesSkew: bytes, loadSkew: load }) =>
      by('weight', Object.entries({ bytes, load })),
    ),
    balancer_reclaimable_bytes: of(({ reclaimableBytes }) => reclaimableBytes),
  }
}
