// Builds the rows of the Nodes page. Measurements of an unresponsive node are left out as stale.

import type { NodeFigures } from '../../ops/monitoring/health/monitor.ts'
import type { Services } from '../services.ts'
import type { NodeProblem, RankedNode } from './node-ranking.ts'
import { isResponding } from './node-status.ts'
import type { Disk } from './scrape.ts'

export type NodeRow = {
  readonly name: string
  readonly url: string
  readonly gid: number | null
  readonly replica: number | null
  /** The node's Paxos role; null while the node does not respond, and `error` then says why. */
  readonly role: string | null
  readonly error: string | null
  readonly seenAt: number | null
  readonly isReady: boolean
  readonly problems: readonly NodeProblem[]
  /** Recent measurements, such as the fsync latency. */
  readonly figures: NodeFigures
  readonly lagSlots: number | null
  readonly disk: Disk | null
  readonly uptimeSeconds: number | null
  /** Restarts recorded in the last 24 hours. */
  readonly restarts: number
  readonly version: string | null
  /** The newest cluster version that the node supports. */
  readonly clusterVersionMax: number | null
}

const DAY_MS = 86_400_000

export function nodeRows(
  ranked: readonly RankedNode[],
  { reader, recorder, nowMs }: Services,
): readonly NodeRow[] {
  const restarts = recorder.events(nowMs() - DAY_MS).filter(({ kind }) => kind === 'restart')
  return ranked.map(({ node, group, replica, problems }) => {
    const { name, url, error, seenAt, status } = node
    const current = isResponding(node) ? status : null
    const member = group?.leader?.status?.members.find(one => one.replica === replica)
    const figures = group && replica !== null ? reader.health.figures(group.gid, replica) : {}
    // A frozen node may miss a status request, and still be scraped.
    const isAlive = current !== null || figures.frozen !== undefined
    return {
      ...{ name, url, gid: group?.gid ?? null, replica, error, seenAt, problems },
      role: current?.role ?? null,
      isReady: current?.isReady ?? false,
      figures: isAlive ? figures : {},
      lagSlots: member?.lagSlots ?? null,
      disk: current && (reader.metrics.diskOf(url) ?? null),
      uptimeSeconds: current?.uptimeSeconds ?? null,
      restarts: restarts.filter(event => event.node === url).length,
      version: status?.version ?? null,
      clusterVersionMax: status && (status.rules?.newest ?? 0),
    }
  })
}
