// The checks on a change of a group's replicas, for shardctl, the dashboard and the controller.
// They depend on the group's voters, which the shardmasters' log does not know, so callers pass
// what they have observed. survival.ts tells how many failures a change leaves room for.

import { unreachable } from '../../base/assert.ts'
import { parseBaseUrl } from '../config/base-url.ts'

export type Members = {
  readonly gid: number
  /** Base URLs by replica id, with '' for an unused id. */
  readonly servers: readonly string[]
  /** The replica ids that vote, including those pending removal. */
  readonly voters: readonly number[]
}

export type MemberEdit =
  | { readonly op: 'add'; readonly url: string }
  | { readonly op: 'remove'; readonly replica: number }
  | { readonly op: 'replace' | 'address'; readonly replica: number; readonly url: string }

/** The group's base URLs after the edit, or why it is refused. */
export function editMembers(members: Members, edit: MemberEdit): readonly string[] | string {
  if (edit.op !== 'add' && !members.servers[edit.replica]) {
    return `there is no replica ${members.gid}/${edit.replica}`
  }
  const after = edited(members, edit)
  return problemOfMembers(members, after) ?? after
}

function edited({ servers, voters }: Members, edit: MemberEdit): readonly string[] {
  switch (edit.op) {
    case 'add':
      return withReplica(servers, freeReplicaId(servers, voters), edit.url)
    case 'remove':
      return servers.with(edit.replica, '')
    case 'replace':
      return withReplica(servers, freeReplicaId(servers, voters), edit.url).with(edit.replica, '')
    case 'address':
      return servers.with(edit.replica, edit.url)
    default:
      return unreachable(edit)
  }
}

/** Why the group must not get the base URLs `after`; null if it may. */
export function problemOfMembers(members: Members, after: readonly string[]): string | null {
  const { gid, servers, voters } = members
  const present = idsOnlyIn(servers, [])
  const added = idsOnlyIn(after, servers)
  const removed = idsOnlyIn(servers, after)
  const identities = added.flatMap(id => parseBaseUrl(after[id] ?? '')?.identity ?? [])
  const same = removed.find(id => {
    return identities.includes(parseBaseUrl(servers[id] ?? '')?.identity ?? '')
  })
  if (same !== undefined) {
    return `${gid}/${same} already has that address: start it there with an empty directory`
  }
  if (present.length === 1 && removed.length === 1) {
    const name = `${gid}/${removed[0]}`
    if (added.length > 0)
      return `${name} is the only replica: add the new one first, then remove it`
    return `${name} is the last replica${gid === 0 ? '' : `: use shardctl leave ${gid}`}`
  }
  const taken = added.find(id => voters.includes(id))
  if (taken === undefined) return null
  return `${gid}/${taken} still votes: give the new replica the id ${freeReplicaId(after, voters)}`
}

/**
 * The lowest unused replica id. Skips the id of a voter pending removal: its peers would look for
 * it at the new address and lose its vote, and the new replica would appear to vote at once.
 */
export function freeReplicaId(servers: readonly string[], voters: readonly number[]): number {
  let id = 0
  while (servers[id] || voters.includes(id)) id += 1
  return id
}

/** Sets the entry of replica `id`, padding unused lower ids with ''. */
export function withReplica(
  servers: readonly string[],
  id: number,
  url: string,
): readonly string[] {
  const length = Math.max(servers.length, id + 1)
  return Array.from({ length }, (_, at) => (at === id ? url : (servers[at] ?? '')))
}

/** The replica ids that are used in `servers`, and not in `others`. */
export function idsOnlyIn(
  servers: readonly string[],
  others: readonly string[],
): readonly number[] {
  return [...servers.keys()].filter(id => servers[id] && !others[id])
}

/**
 * Whether a majority of the voters has the state up to `slot` on disk. Until then, a former voter
 * may hold the only durable copy of earlier slots: a replica can accept a slot without having the
 * earlier ones, and uses a snapshot before flushing it. `durableAt` gives a voter's last flushed
 * slot, or null if it does not respond.
 */
export function isDurableOnMajority(
  voters: readonly number[],
  slot: number,
  durableAt: (replica: number) => number | null,
): boolean {
  return voters.filter(id => (durableAt(id) ?? -1) >= slot).length * 2 > voters.length
}
