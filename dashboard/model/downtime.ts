// How long each group did not serve, from the events of an outage. Probes and findings overlap.

import { namesText } from '../../ops/monitoring/alerts/findings/explanations.ts'
import { concerns, endOf, type TimelineEvent } from '../recorder/event-log.ts'
import { theGroup } from '../recorder/states.ts'
import { seconds } from '../views/format.ts'
import { sentence } from './machines.ts'

/** Such as `Group 1 did not serve for 32 s.` Null if no event names a group. Oldest first. */
export function outageTitle(outages: readonly TimelineEvent[], now: number): string | null {
  const gids = gidsOf(outages)
  if (gids.length === 0) return null
  const times = gids.map(gid => downtimeMs(outages, gid, now))
  const longest = durationText(Math.max(...times))
  const bound = times.every(ms => durationText(ms) === longest) ? '' : 'up to '
  const soFar = outages.some(({ endedAt }) => endedAt === null) ? ' so far' : ''
  const isCutOff = outages.some(one => one.isCutOff)
  const qualifier = isCutOff ? 'at least ' : bound
  return sentence(`${groupsText(gids)} did not serve for ${qualifier}${longest}${soFar}`)
}

/** Such as `group 1, group 2 and the shardmasters`. */
export function groupsText(gids: readonly number[]): string {
  const names = namesText(gids.map(theGroup))
  return names.includes(' and ') ? names : names.replace(/, (?=[^,]*$)/, ' and ')
}

/** The groups that the events name, the shardmasters last. */
export function gidsOf(events: readonly TimelineEvent[]): readonly number[] {
  const gids = new Set(events.flatMap(event => event.gids))
  return [...gids].sort((one, other) => Number(one === 0) - Number(other === 0) || one - other)
}

export function durationText(ms: number): string {
  return seconds(Math.max(1, Math.round(ms / 1000)))
}

function downtimeMs(outages: readonly TimelineEvent[], gid: number, now: number): number {
  let total = 0
  let counted = 0
  for (const event of outages.filter(one => concerns(one, gid))) {
    const end = Math.min(now, endOf(event))
    total += Math.max(0, end - Math.max(event.at, counted))
    counted = Math.max(counted, end)
  }
  return total
}
