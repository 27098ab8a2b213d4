// Finds the trace archive of a cluster with agents, in which it may move to another machine.

import { callNode } from '../../server/client/call-node.ts'
import { newestTargets, urlOfTarget } from '../observe/target-file.ts'
import type { Session } from './session.ts'

const QUERY_MS = 2_000

/**
 * Points the session at the archive that the cluster lists, unless the given one responds. Resolves
 * to whether an archive of this cluster is known.
 */
export async function locateArchive(session: Session): Promise<boolean> {
  const { archiveUrl, archiveListers, isKnown, token } = session
  if (archiveListers.length === 0) return isKnown.archive
  const timeoutMs = Math.min(QUERY_MS, session.timeoutMs)
  if (isKnown.archive && archiveUrl !== null) {
    const answer = await callNode(archiveUrl, { path: '/healthz', token, timeoutMs })
    if (answer.type !== 'failed') return true
  }
  const targets = await newestTargets(
    { shardmasters: archiveListers, token: () => token },
    timeoutMs,
  )
  const listed = targets?.find(({ labels }) => labels.role === 'archive')
  if (listed === undefined) return isKnown.archive
  session.archiveUrl = urlOfTarget(listed)
  return true
}
