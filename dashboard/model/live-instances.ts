// Reads a group's newest Paxos instances from the nodes' memory, for when the archive is down or
// does not have them yet. A node that fails contributes nothing.

import * as z from 'zod'
import type { Connections } from '../../server/client/connection/connections.ts'
import {
  type ArchivedSpan,
  type InstanceLine,
  instanceAnswer,
  instanceLine,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { GroupView } from './groups.ts'
import { isResponding } from './node-status.ts'

const TIMEOUT_MS = 1_000
const listed = z.object({ instances: z.array(instanceLine) })

export type NodeAccess = { readonly connections: Connections; readonly token: string }

/** The newest instances in the memory of the group's leader, newest first. */
export async function recentInstances(
  { connections, token }: NodeAccess,
  group: GroupView,
  limit: number,
): Promise<readonly InstanceLine[]> {
  const url = group.leader?.url
  if (url === undefined) return []
  const call = { url, path: `/v1/instances?limit=${limit}`, token }
  return (await fetchJson(connections, call, listed))?.instances ?? []
}

/** The newest slot whose trace the leader has, or else the last decided one. */
export async function latestSlot(
  access: NodeAccess,
  group: GroupView | undefined,
): Promise<number | null> {
  if (group === undefined) return null
  const [newest] = await recentInstances(access, group, 1)
  return newest?.slot ?? (group.decided || null)
}

/** The spans of one slot, from every replica that recently proposed in it. */
export async function instanceFromNodes(
  { connections, token }: NodeAccess,
  group: GroupView | undefined,
  slot: number,
): Promise<readonly ArchivedSpan[]> {
  const live = group?.replicas.filter(isResponding) ?? []
  const found = await Promise.all(
    live.map(({ url }) => {
      return fetchJson(connections, { url, path: `/v1/instances/${slot}`, token }, instanceAnswer)
    }),
  )
  return found.flatMap(response => response?.spans ?? [])
}

/** Fetches and validates a JSON response; null if the request failed or the response is invalid. */
async function fetchJson<T extends z.ZodType>(
  connections: Connections,
  { url, path, token }: { readonly url: string; readonly path: string; readonly token: string },
  schema: T,
): Promise<z.output<T> | null> {
  const headers = { authorization: `Bearer ${token}` }
  const request = { method: 'GET', path, headers } as const
  const response = await connections.exchange(url, request, { timeoutMs: TIMEOUT_MS })
  if (response.type !== 'answer' || response.status !== 200) return null
  const result = schema.safeParse(parsed(response.body))
  return result.success ? result.data : null
}

function parsed(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8'))
  } catch {
    return null // rejected by the schema
  }
}
