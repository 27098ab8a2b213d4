// The latest changes, as the overview and a group's page list them. The timeline has all events.

import { cancellationText } from '../../ops/cluster-state/change-details.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { concerns, type EventKind, type TimelineEvent } from '../recorder/event-log.ts'
import { plural } from '../views/format.ts'
import { foldBursts } from './bursts.ts'
import { groupName } from './groups.ts'

export type Observation = {
  /** The time of the change, ms since 1970. */
  readonly at: number
  readonly kind: 'leader' | 'config' | 'node' | 'shard' | 'outage'
  readonly text: string
  readonly href: string
}

const KINDS: Readonly<Partial<Record<EventKind, Observation['kind']>>> = {
  election: 'leader',
  config: 'config',
  membership: 'config',
  move: 'shard',
  node: 'node',
  restart: 'node',
  outage: 'outage',
}

/** The first `count` changes in `events` (newest first), for one group or, with null, for all. */
export function latestChanges(
  events: readonly TimelineEvent[],
  count: number,
  gid: number | null = null,
): readonly Observation[] {
  const changes = events
    .filter(event => event.kind in KINDS && concerns(event, gid))
    .filter(({ kind, level }) => kind !== 'outage' || level === 'bad')
  return foldBursts(changes, count).map(({ at, kind, text, href }) => ({
    at,
    kind: KINDS[kind] ?? 'node',
    text,
    href: href ?? '/timeline',
  }))
}

function groupOfText(gid: number): string {
  return gid === 0 ? 'the shardmasters' : groupName(gid)
}

/** Descriptions of the configuration changes that concern no single group. */
const WITHOUT_GROUP: Readonly<Record<string, string>> = {
  init: 'initial configuration',
  rebuild: 'rebuild of the shardmasters',
  reopen: 'reopening of lost shards',
}

/** Describes what created a configuration, such as `join of group 3 by admin (reason)`. */
export function causeText(config: ConfigView): string {
  const { op, actor, reason, gid, shard, moves } = config.cause
  const subject = Array.isArray(moves)
    ? `moves of ${plural(moves.length, 'shard')}`
    : op === 'move'
      ? `move of shard ${shard} to group ${gid}`
      : gid === undefined
        ? (WITHOUT_GROUP[String(op)] ?? String(op ?? 'change'))
        : op === 'address'
          ? `membership change of ${groupOfText(Number(gid))}`
          : `${op} of group ${gid}`
  const who = typeof actor === 'string' && actor !== '' ? ` by ${actor}` : ''
  const why = typeof reason === 'string' && reason !== '' ? ` (${reason})` : ''
  return (cancellationText(config.cause) ?? subject) + who + why
}
