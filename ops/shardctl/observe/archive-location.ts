// Finds the trace archive of a cluster with agents, in which it may move to another machine.

import { callNode } from '../../../server/client/connection/call-node.ts'
import { newestTargets, urlOfTarget } from '../../cluster-state/membership/target-file.ts'
import type { Session } from '../session.ts'

const QUERY_MS = 2_000

/**
 * Points the session at the archives that the cluster lists, unless the given one is not among them
 * and responds. Resolves to whether an archive of this cluster is known.
 */
export async function locateArchive(session: Session): Promise<boolean> {
  const { archiveUrl, archiveListers, isKnown, token } = session
  if (archiveListers.length === 0) return isKnown.archive
  const timeoutMs = Math.min(QUERY_MS, session.timeoutMs)
  const targets = await newestTargets(
    { shardmasters: archiveListers, token: () => token },
    timeoutMs,
  )
  const listed = targets?.filter(({ labels }) => labels.role === 'archive').map(urlOfTarget) ?? []
  const [first, ...others] = listed
  if (first === undefined) return isKnown.archive
  if (isKnown.archive && archiveUrl !== null && !listed.includes(archiveUrl)) {
    const answer = await callNode(archiveUrl, { path: '/healthz', token, timeoutMs })
    if (answer.type !== 'failed') return true
  }
  session.archiveUrl = first
  session.otherArchives = others
  return true
}
