// Corrects a verdict for what its observer cannot reach. The alert rules take every silent process
// for a dead one, and would advise a recovery of a healthy cluster.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { REACH_ADVICE, reachText } from '../../cluster-state/reach/out-of-reach.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'
import { SCRAPE_TIMEOUT_MS, type Target } from '../alerts/scrape.ts'

const CONDITION = 'OutOfReach'

/** Replaces the findings that rest on the silence of these targets by its cause, if that is known. */
export function withoutUnreached(
  verdict: Verdict,
  unreached: readonly Target[],
  cause?: Finding,
): Verdict {
  if (unreached.length === 0 && cause === undefined) return verdict
  const nodes = unreached.map(({ url }) => url)
  const isFounded = (one: Finding): boolean => {
    if (one.condition === 'NoGroups' || one.nodes.some(url => nodes.includes(url))) return false
    const isAboutGroup = one.nodes.length === 0 || one.recovery !== undefined
    return (
      !isAboutGroup || !unreached.some(({ gid, role }) => role !== 'archive' && gid === one.gid)
    )
  }
  const kept = [...verdict.findings, ...verdict.notes].flatMap(one => {
    const symptoms = one.symptoms.filter(isFounded)
    return isFounded(one) ? [{ ...one, symptoms }] : symptoms.filter(own => own.nodes.length > 0)
  })
  const gap = { condition: CONDITION, text: reachText(nodes), action: REACH_ADVICE, nodes }
  const added = cause ?? unknown({ ...gap, since: verdict.at })
  const place = cause ? kept.findLastIndex(({ level }) => level === 'bad') + 1 : kept.length
  return verdictOf(verdict.at, kept.toSpliced(place, 0, added))
}

/**
 * The verdict when the only address, which may be a load balancer, has not listed the cluster. Null
 * if its certificate is at fault, which a scrape explains.
 */
export async function verdictOnEntry(url: string, token: string): Promise<Verdict | null> {
  const call = { path: '/v1/targets', token, timeoutMs: SCRAPE_TIMEOUT_MS }
  const { error } = await callJson(url, call)
  if (error?.fault === 'tls') return null
  const status = error === null ? 200 : (error.status ?? 0)
  const since = Date.now()
  const finding = unknown({
    condition: status === 401 || status === 403 ? 'MetricsDenied' : CONDITION,
    // Clients of this address fail too, and scripts rely on exit code 1 for that.
    ...((status === 0 || status >= 500) && { level: 'bad', impact: 'failing' }),
    text: `Cannot check the cluster through ${url}: ${status === 200 ? 'no list of nodes in time' : error?.reason}.`.replace(
      /\?\.$/,
      '?',
    ),
    action:
      'Check the address, the token and the network from here, or give the address of another machine.',
    nodes: [url],
    since,
  })
  return verdictOf(since, [finding])
}

/** The verdict when no replica responds, although a machine does, so the network is not at fault. */
export function verdictOnSilentReplicas(since: number, nodes: readonly string[]): Verdict {
  const finding = unknown({
    condition: 'NoGroups',
    level: 'bad',
    impact: 'failing',
    text: 'No replica responds, although a machine does.',
    action:
      'If a machine has just started or got its volume, check again in a minute. Otherwise read the logs of the agents.',
    nodes,
    since,
  })
  return verdictOf(since, [finding])
}
