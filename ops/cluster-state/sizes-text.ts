// Says how far the sizes of folders can be trusted, for shardctl and the dashboard.

import type { Size, Sizes } from '../../server/client/bulk/sizes.ts'
import { plural } from './format.ts'

/** The keys of a size, with `~` and three significant digits if it is an estimate. */
export function keysText(size: Size): string {
  const keys = size.isEstimate ? Number(size.keys.toPrecision(3)) : size.keys
  return marked(size, keys.toLocaleString('en-US'))
}

export function marked({ isEstimate }: Size, figure: string): string {
  return isEstimate ? `~${figure}` : figure
}

export function caveatsOf(sizes: Sizes): readonly string[] {
  const { unavailableGroups, lostShards } = sizes
  const caveats = unavailableGroups.map(
    gid => `Group ${gid} did not respond: its shards are estimated from the others.`,
  )
  if (lostShards.length > 0)
    caveats.push(`The data of ${plural(lostShards.length, 'shard')} was lost, and is not counted.`)
  if (sizes.total.isEstimate) caveats.push('~ marks an estimate from a sample of the shards.')
  else if (sizes.isEstimate)
    caveats.push('There are too many folders to compare all: a larger one may be among the others.')
  return caveats
}
