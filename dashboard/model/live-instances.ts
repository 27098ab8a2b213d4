// Reads a group's newest Paxos instances from the nodes' memory, for when the archive is down or
// does not have them yet. A node that fails contributes nothing.

import * as z from 'zod'
import type { ArchiveClient } from '../../ops/archive/client.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import type { Connections } from '../../server/client/connection/connections.ts'
import {
  type ArchivedSpan,
  type InstanceLine,
  instanceAnswer,
  instanceLine,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { queryArchive } from './archive-result.ts'
import type { GroupView } from './groups.ts'
import { isResponding } from './node-status.ts'

const TIMEOUT_MS = 1_000
/** How many of the newest instances are searched for one with commands. */
const SEARCHED = 20
const listed = z.object({ instances: z.array(instanceLine) })

export type NodeAccess = { readonly connections: Connections; readonly token: string }

/** The newest instances in the memory of the group's leader, newest first. */
export async function recentInstances(
  access: NodeAccess,
  group: GroupView,
  limit: number,
): Promise<readonly InstanceLine[]> {
  const url = group.leader?.url
  if (url === undefined) return []
  const call = { ...access, path: `/v1/instances?limit=${limit}`, timeoutMs: TIMEOUT_MS }
  return (await callJson(url, call, listed)).value?.instances ?? []
}

/**
 * The newest traced slot with commands, or else the last decided one. A new leader has only its
 * no-op, so the archive is asked for those of its predecessor.
 */
export async function latestSlot(
  access: NodeAccess,
  group: GroupView | undefined,
  archive: ArchiveClient | null,
): Promise<number | null> {
  if (group === undefined) return null
  const hasCommands = ({ commands }: InstanceLine): boolean => Boolean(commands)
  const recent = await recentInstances(access, group, SEARCHED)
  const query = { gid: group.gid, origin: 'own', limit: SEARCHED }
  const found =
    recent.find(hasCommands) ??
    (await queryArchive(archive, one => one.instances(query))).value?.instances.find(hasCommands)
  return (found ?? recent[0])?.slot ?? (group.decided || null)
}

/** The spans of one slot, from every replica that recently proposed in it. */
export async function instanceFromNodes(
  access: NodeAccess,
  group: GroupView | undefined,
  slot: number,
): Promise<readonly ArchivedSpan[]> {
  const live = group?.replicas.filter(isResponding) ?? []
  const call = { ...access, path: `/v1/instances/${slot}`, timeoutMs: TIMEOUT_MS }
  const found = await Promise.all(live.map(({ url }) => callJson(url, call, instanceAnswer)))
  return found.flatMap(({ value }) => value?.spans ?? [])
}
