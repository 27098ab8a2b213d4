// Decides when a measurement may treat moves as finished.

import type { NodeView } from '../../../ops/views/cluster-view.ts'

/** Every shard is served by its owner in this configuration, and nothing is on its way or left behind. */
export function areSettled(views: readonly NodeView[], config: number): boolean {
  return views.every(({ status }) => {
    const seen = status?.machine
    return (
      seen?.config === config &&
      seen.shards.every(({ phase, peer }) => phase === 'serving' && peer === 0)
    )
  })
}
