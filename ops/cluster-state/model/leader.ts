// A group's leader. This folder is the one model by which shardctl and the dashboard judge a
// cluster: pure functions of the statuses that they have read.

import type { NodeStatus } from '../node-status.ts'

/** A node as an observer last saw it. With an `error`, its status is from an earlier poll. */
export type Observed = {
  readonly url: string
  readonly status: NodeStatus | null
  readonly error?: string | null
}

export type Responding<Node> = Node & { readonly status: NodeStatus }

/** The nodes that respond as replicas of the group. A mistyped address may be another group's. */
export function respondingIn<Node extends Observed>(
  gid: number | string,
  nodes: readonly Node[],
): readonly Responding<Node>[] {
  return nodes.filter(
    (node): node is Responding<Node> => !node.error && node.status?.gid === Number(gid),
  )
}

/** A deposed leader keeps its role until it hears of its successor, so the newest claim counts. */
export function leaderOf<Node extends Observed>(
  gid: number | string,
  nodes: readonly Node[],
): Responding<Node> | undefined {
  return respondingIn(gid, nodes)
    .filter(({ status }) => status.role === 'leader')
    .sort((one, other) => compareClaims(other.status, one.status))[0]
}

/** The status of the leader of each group that has one. */
export function leadersIn(nodes: readonly Observed[]): readonly NodeStatus[] {
  const gids = new Set(nodes.flatMap(({ status }) => status?.gid ?? []))
  return [...gids].flatMap(gid => leaderOf(gid, nodes)?.status ?? [])
}

/** The status that speaks for a group: its leader's, or else the one that has applied the most. */
export function newestStatusOf(gid: number, nodes: readonly Observed[]): NodeStatus | undefined {
  return leaderOf(gid, nodes)?.status ?? mostAppliedOf(gid, nodes)
}

/** The status of the group's responding replica that has applied the most. */
export function mostAppliedOf(gid: number, nodes: readonly Observed[]): NodeStatus | undefined {
  const statuses = respondingIn(gid, nodes).map(({ status }) => status)
  return statuses.sort((one, other) => other.slots.applied - one.slots.applied)[0]
}

/** Ballots, written `round.replica`, order the claims within a log. A recovery begins another. */
function compareClaims(one: NodeStatus, other: NodeStatus): number {
  const epochOf = ({ machine: { recovery } }: NodeStatus): number =>
    recovery?.isFenced ? -1 : (recovery?.epoch ?? 0)
  const roundOf = ({ ballot }: NodeStatus): number => Number.parseInt(ballot, 10) || 0
  return (
    epochOf(one) - epochOf(other) || roundOf(one) - roundOf(other) || one.replica - other.replica
  )
}
