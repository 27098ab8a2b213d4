// Warns of the risks of a join, leave or move. The change still goes ahead: servers may start later,
// and a move may be the only way to relieve a fuller disk.

import { isRecord } from '../../../server/base/json.ts'
import type { PlanView } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { escaped } from '../../../server/process/log.ts'
import { parseBaseUrl } from '../../../server/shardmaster/config/base-url.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { readStatus } from '../../cluster-state/cluster-view.ts'
import { type Probed, risksOf } from '../../cluster-state/model/change.ts'
import { warn } from '../confirmation.ts'
import { observedGroups } from '../members/replicas.ts'
import type { Session } from '../session.ts'

const PROBE_MS = 2_000

/**
 * Call this before the change. Returns a function that prints the risks once the change is made,
 * since a failure must be the only line on standard error.
 */
export async function checkChange(session: Session, wanted: Change): Promise<() => void> {
  let risks: readonly string[] = []
  try {
    if (['join', 'leave', 'move', 'moves'].includes(wanted.op)) {
      const plan = await session.shardmasters.plan(wanted)
      if (typeof plan.diskWarning === 'string')
        warn(session, `this change ${escaped(plan.diskWarning)}: see shardctl cancel`)
      risks = await riskLines(session, plan, wanted)
    }
  } catch (error) {
    // The change itself reports why it cannot be made.
    if (!(error instanceof ShardglassError)) throw error
  }
  return () => {
    for (const text of risks) warn(session, text)
  }
}

export async function checkPlan(session: Session, plan: PlanView, wanted?: Change): Promise<void> {
  for (const text of await riskLines(session, plan, wanted)) warn(session, text)
}

/** The plan proves that the shardmasters allow the joining hosts, so no others are contacted. */
async function riskLines(session: Session, plan: PlanView, wanted?: Change): Promise<string[]> {
  const moves = (Array.isArray(plan.moves) ? plan.moves.filter(isRecord) : []).map(
    ({ shard, from, to }) => ({ shard: Number(shard), from: Number(from), to: Number(to) }),
  )
  const join = wanted?.op === 'join' ? wanted : null
  const [groups, probed] = await Promise.all([
    observedGroups(session).catch(error => {
      // A plan is worth showing even if the members cannot be listed.
      if (error instanceof ShardglassError) return []
      throw error
    }),
    Promise.all((join?.servers ?? []).map(url => probe(session, url))),
  ])
  const { obstacles, warnings } = risksOf(groups, moves, join && { ...join, probed })
  const lines = [...warnings, ...obstacles].map(escaped)
  if (join === null || obstacles.length === 0) return lines
  const remedy = `start what is down, correct the addresses with shardctl members address, or undo the join with shardctl leave ${join.gid}`
  return [...lines, remedy]
}

async function probe({ knownNodes, token }: Session, server: string): Promise<Probed> {
  const url = parseBaseUrl(server)?.url ?? server
  if (knownNodes.includes(url))
    return (await readStatus(url, { token, timeoutMs: PROBE_MS })).status
  // Send no token: a mistyped address may belong to someone else.
  const answer = await callNode(url, { path: '/healthz', timeoutMs: PROBE_MS })
  return answer.type === 'answer' && answer.status === 200 ? 'up' : null
}
