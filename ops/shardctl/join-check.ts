// Warns if a join's addresses look mistyped. The join proceeds, since servers may start later.

import { callNode } from '../../server/client/call-node.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { parseBaseUrl } from '../../server/shardmaster/base-url.ts'
import { placesOf } from '../../server/shardmaster/config.ts'
import type { Change } from '../../server/shardmaster/operation.ts'
import { warn } from './confirmation.ts'
import type { Session } from './session.ts'

const PROBE_MS = 2_000

/**
 * Probes the joining servers and prints warnings. Call this only after the shardmasters have
 * accepted the change or its plan, so that only hosts they allow are contacted.
 */
export async function checkJoin(
  session: Session,
  { gid, servers }: Extract<Change, { op: 'join' }>,
  config: ConfigView,
): Promise<void> {
  const others = Object.keys(config.groups)
    .map(Number)
    .filter(other => other !== gid)
  const inUse = [...session.givenMasters, ...others.flatMap(other => placesOf(config, other) ?? [])]
  const taken = new Set(inUse.map(url => parseBaseUrl(url)?.identity))
  const problems = (await Promise.all(servers.map(url => problemsOf(url, taken)))).flat()
  for (const problem of problems) warn(session, problem)
  if (problems.length * 2 < servers.length) return
  warn(
    session,
    `group ${gid} receives no shards until a majority of it responds. Start it, correct its ` +
      `addresses with shardctl members address, or undo the join with shardctl leave ${gid}`,
  )
}

async function problemsOf(server: string, taken: ReadonlySet<unknown>): Promise<readonly string[]> {
  const { url, identity } = parseBaseUrl(server) ?? { url: server, identity: server }
  if (taken.has(identity)) return [`${url} is the address of a node outside this group`]
  // Send no token: a mistyped address may belong to someone else.
  const answer = await callNode(url, { path: '/healthz', timeoutMs: PROBE_MS })
  if (answer.type === 'failed') return [`${url} does not respond (${answer.cause.message})`]
  return answer.status === 200 ? [] : [`${url} is not a healthy node (status ${answer.status})`]
}
