// Log lines for diverged replicas, a new cluster version, and skipped batches.

import type { BatchEvent, CompareEvent, RulesEvent } from '../../replica/event.ts'
import { info, type Line, warn } from './line.ts'

/** The log line for a comparison of the replicas' states, or null if all agree. */
export function compareLine(event: CompareEvent): Line | null {
  const { slot } = event
  if (event.type === 'stateDiffers') {
    return warn('state diverged from the majority of the group: resynchronizing', { slot })
  }
  const { answered, different } = event
  if (different === null) {
    const compared = answered.join(', ')
    return warn('replica states diverged, and no majority agrees', { slot, compared })
  }
  if (different.length === 0) return null
  const replicas = different.join(', ')
  return warn('replicas diverged from the majority and will resynchronize', { slot, replicas })
}

export function rulesLine({ slot, rules }: RulesEvent): Line {
  return info('raised the cluster version: older releases can no longer open this data', {
    slot,
    rules,
  })
}

export function skippedBatchLine({ slot, commands, isLeader }: BatchEvent): Line | null {
  if (!isLeader) return null
  return info("skipped a deposed leader's commands, of which no client had a result", {
    slot,
    commands,
  })
}
