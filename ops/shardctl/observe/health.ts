// `shardctl health`: runs the dashboard's health check directly against the nodes.

import { invocation } from '../../../server/process/invocation.ts'
import { newestTargets, urlOfTarget } from '../../cluster-state/membership/target-file.ts'
import { localCluster } from '../../machine/local/defaults.ts'
import { unknown, type Verdict } from '../../monitoring/alerts/findings/verdict.ts'
import { MAINTENANCE } from '../../monitoring/health/planned-work.ts'
import { verdictText } from '../../monitoring/health/verdict-text.ts'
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
  // A script that waits for 0 before it stops a machine must not stop a second one.
  const isMachineAway = verdict.notes.some(({ condition }) => condition === MAINTENANCE)
  return isMachineAway ? CODE.notMet : EXIT_CODES[verdict.status]
}

/** Checks the cluster. The result contains no keys, values or tokens, so it can be shared. */
export async function healthOf(session: Session): Promise<Verdict> {
  // Loaded on demand: other commands should not wait for the PromQL parser.
  const { checkHealth } = await import('../../monitoring/health/check.ts')
  const { isKnown, givenMasters, knownNodes, archiveUrl, token, entries } = session
  const shardmasters = isKnown.shardmasters ? givenMasters : []
  const cluster = localCluster(invocation().env)
  const local = cluster.nodes
  const nodes = [...knownNodes, ...shardmasters].map(
    url => local.find(node => node.url === url) ?? { url, name: new URL(url).host },
  )
  const archive = isKnown.archive ? archiveUrl : null
  const { readRecorded, withRecorded } = await import('../../monitoring/health/recorded.ts')
  const list = () => newestTargets({ shardmasters: session.archiveListers, token: () => token })
  const [verdict, early] = await Promise.all([
    checkHealth({ shardmasters, nodes, archive, token, entries }),
    list(),
  ])
  // A slow cluster must not pass for one without a dashboard.
  const targets = early ?? (verdict.status === 'good' ? await list() : null)
  const listed = targets?.filter(({ labels }) => labels.role === 'dashboard').map(urlOfTarget) ?? []
  // The local cluster lists neither its archive nor its dashboard.
  const isLocal = listed.length === 0 && archiveUrl === cluster.archive.url
  const own = cluster.services.filter(({ name }) => isLocal && name === 'dashboard')
  const recorded = await readRecorded([...listed, ...own.map(({ url }) => url)], token)
  if (recorded !== null || listed.length === 0) return withRecorded(verdict, recorded ?? [])
  const text = 'No dashboard responds, so changes in the traffic of clients were not checked.'
  return withRecorded(verdict, [
    unknown({ condition: 'NoDashboard', level: 'note', text, since: verdict.at }),
  ])
}
