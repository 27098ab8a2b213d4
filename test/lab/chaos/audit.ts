// The product's audit as one more judge of a run. An audit that has checked nothing fails the run too.

import type { AuditReport } from '../../../ops/archive/audit/report.ts'
import { counted, WORDING } from '../../../ops/archive/audit/wording.ts'
import { ArchiveClient } from '../../../ops/archive/client.ts'
import type { ChaosCluster } from './cluster.ts'
import { eventually } from './command.ts'

const CAUGHT_UP_MS_MAX = 60_000

/** Waits until each leader of the healed cluster has reported, and so has sent its earlier spans. */
export async function finalAudit(cluster: ChaosCluster): Promise<AuditReport> {
  const archive = new ArchiveClient({ url: cluster.archiveUrl, token: cluster.token })
  const startedAt = Date.now()
  const { groups } = await cluster.shardmasters(CAUGHT_UP_MS_MAX).query()
  const gids = [0, ...Object.keys(groups).map(Number)]
  const isComplete = ({ logs, checks }: AuditReport): boolean =>
    gids.every(gid => logs.some(log => log.gid === gid && (log.reportedAt ?? 0) > startedAt)) &&
    checks.every(({ check, checked }) => checked > 0 || check === 'handoff')
  let found = await archive.audit()
  const isDone = await eventually(
    async () => {
      found = await archive.audit()
      return found.type === 'found' && isComplete(found.value)
    },
    CAUGHT_UP_MS_MAX,
    250,
  )
  await archive.close()
  if (isDone && found.type === 'found') return found.value
  throw new Error(`the audit did not catch up: ${JSON.stringify(found)}`)
}

/** The counts of one run, or the sums of several. */
export function auditText(checks: AuditReport['checks']): string {
  const sum = (field: 'checked' | 'unseen' | 'open', name?: string): number =>
    checks.reduce((total, one) => total + ((name ?? one.check) === one.check ? one[field] : 0), 0)
  const parts = Object.entries(WORDING).map(([name, { unit, unseen }]) => {
    const missed = sum('unseen', name)
    const note = missed === 0 ? '' : ` (${counted(missed, unseen[0])} not seen)`
    return counted(sum('checked', name), unit) + note
  })
  return `audit: ${counted(sum('open'), 'violation')} in ${parts.join(', ')}`
}
