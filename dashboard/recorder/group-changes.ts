// Describes how a group's leader and voters have changed between two polls.

import * as z from 'zod'
import { electionTraceId } from '../../server/telemetry/otlp/span-model.ts'
import type { GroupView } from '../model/groups.ts'
import { hostOf } from '../views/format.ts'
import { theGroup } from './states.ts'

/** A group at one poll. The baselines of release 0.3.0 lack the optional fields. */
export const GROUP_STATE = z.object({
  ballot: z.string(),
  /** The leader's name. */
  leader: z.string(),
  leaderUrl: z.string().optional(),
  /** Replica ids, joined by commas. */
  voters: z.string(),
  /** Replica id → name. */
  names: z.record(z.string(), z.string()).optional(),
  formation: z.string().nullish(),
})

export type GroupState = z.infer<typeof GROUP_STATE>

/** Null without a leader, and if only a deposed leader has responded. */
export function groupStateOf(
  { leader, replicas, places }: GroupView,
  before: GroupState | undefined,
): GroupState | null {
  if (!leader?.status) return null
  const { ballot, members, formation } = leader.status
  if (before && before.formation === formation && roundOf(ballot) < roundOf(before.ballot))
    return null
  const names = { ...before?.names }
  for (const { url, name } of replicas) if (places.includes(url)) names[places.indexOf(url)] = name
  const voters = members
    .map(({ replica }) => replica)
    .sort()
    .join(', ')
  return { ballot, leader: leader.name, leaderUrl: leader.url, voters, names, formation }
}

export function electionText(
  gid: number,
  before: GroupState,
  now: GroupState,
  isAfterGap: boolean,
): string | null {
  if (now.ballot === before.ballot) return null
  const elected = `${now.leader} became leader of ${theGroup(gid)}`
  const aliases = [now.leader, hostOf(now.leaderUrl ?? '')]
  if (before.leaderUrl === now.leaderUrl || aliases.includes(before.leader)) {
    // A leader takes a new ballot with each change of the voters, which has its own event.
    const isRoutine = now.voters !== before.voters && now.formation === before.formation
    return isRoutine && !isAfterGap ? null : `${elected} again`
  }
  // A skipped round may have had a leader that no poll saw.
  const isNext = roundOf(now.ballot) <= roundOf(before.ballot) + 1
  return `${elected}, ${isNext ? 'replacing' : 'after'} ${before.leader}`
}

/** The address of the replay of the election that gave the leader its ballot; null if unknown. */
export function replayOf(
  { gid, leader }: GroupView,
  { ballot, formation }: GroupState,
): string | null {
  const cluster = leader?.status?.cluster
  if (!cluster || !formation) return null
  return `/elections/${electionTraceId({ cluster, gid, formation }, ballot)}`
}

export function votersText(gid: number, before: GroupState, now: GroupState): string | null {
  const onlyIn = (one: GroupState, other: GroupState): string =>
    one.voters
      .split(', ')
      .filter(id => !other.voters.split(', ').includes(id))
      .map(id => one.names?.[id] ?? `replica ${id}`)
      .join(', ')
  const [added, removed] = [onlyIn(now, before), onlyIn(before, now)]
  const changes = [added && `${added} joined`, removed && `${removed} left`].filter(Boolean)
  return changes.length === 0 ? null : `${changes.join(' and ')} the voters of ${theGroup(gid)}`
}

function roundOf(ballot: string): number {
  return Number.parseInt(ballot, 10)
}
