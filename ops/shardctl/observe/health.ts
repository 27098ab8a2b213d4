// `shardctl health`: runs the dashboard's health check directly against the nodes.

import { invocation } from '../../../server/process/invocation.ts'
import type { Verdict } from '../../alerts/findings/verdict.ts'
import { verdictText } from '../../health/verdict-text.ts'
import { localCluster } from '../../local/defaults.ts'
import { CODE, type Session, show } from '../session.ts'

const EXIT_CODES: Readonly<Record<Verdict['status'], number>> = {
  good: CODE.ok,
  warning: CODE.notMet,
  critical: CODE.notMet,
  unknown: CODE.unavailable,
}

export async function health(session: Session): Promise<number> {
  const verdict = await healthOf(session)
  show(session, verdict, verdictText(verdict))
  return EXIT_CODES[verdict.status]
}

/** Checks the cluster. The result contains no keys, values or tokens, so it can be shared. */
export async function healthOf(session: Session): Promise<Verdict> {
  // Loaded on demand: other commands should not wait for the PromQL parser.
  const { checkHealth } = await import('../../health/check.ts')
  const { isKnown, givenMasters, knownNodes, archiveUrl, token, entries } = session
  const shardmasters = isKnown.shardmasters ? givenMasters : []
  const local = localCluster(invocation().env).nodes
  const nodes = [...knownNodes, ...shardmasters].map(
    url => local.find(node => node.url === url) ?? { url, name: new URL(url).host },
  )
  const archive = isKnown.archive ? archiveUrl : null
  return checkHealth({ shardmasters, nodes, archive, token, entries })
}
