// Explains a disk that is full or filling: whose bytes are on it, and when it will be full.

import { periodText } from '../../../../server/base/duration.ts'
import { bytesText } from '../../../cluster-state/format.ts'
import type { Series } from '../../promql/series.ts'
import { machineOf, type Target } from '../scrape.ts'
import { type Detail, Evidence, FORECAST_SECONDS } from './evidence.ts'
import { type Explanation, namesText } from './explanations.ts'

/** The advice if the replicas' own data takes the space. */
export const SPACE_ADVICE =
  'Free or add space, delete keys (shardctl du finds the largest), or move shards away with shardctl move.'
/** A forecast from a trend is not more exact than this. */
const FORECAST_STEP_MS = 300_000

export function diskFull(evidence: Evidence): Explanation {
  const { group, gid, replicas } = evidence
  const ids = evidence.ofGroup('fullDisks').map(({ labels }) => Number(labels.replica))
  const full = replicas.filter(({ replica }) => ids.includes(replica))
  if (full.length === 0)
    return { text: `${evidence.process}: its disk was full in the last 5 minutes.` }
  const isRefusing = gid !== 0 && 2 * full.length >= replicas.length
  const effect = isRefusing ? ', so writes that add data are refused' : ''
  const hasFreeSpace = evidence.ofGroup('fullButFreeDisks').length >= full.length
  return {
    text: `${group}: the disk is full on ${namesText(full.map(({ name }) => name))}${effect}.`,
    action: hasFreeSpace
      ? 'Much of it is free: lower SHARDGLASS_DISK_RESERVE (MiB without a unit), or raise a quota.'
      : spaceAdvice(evidence, evidence.target),
    impact: isRefusing ? 'failing' : 'none',
  }
}

export function diskFilling(evidence: Evidence): Explanation {
  const { target } = evidence
  const action = spaceAdvice(evidence, target)
  const free = figureOf(evidence, 'diskFreeBytes', target)
  const later = figureOf(evidence, 'diskFreeBytesLater', target)
  if (free === undefined || later === undefined || later >= 0) return { action }
  const leftMs = (1000 * FORECAST_SECONDS * free) / (free - later)
  const steps = Math.round(leftMs / FORECAST_STEP_MS)
  const when = steps === 0 ? 'within minutes' : `in about ${periodText(steps * FORECAST_STEP_MS)}`
  const share = evidence.render('{{ $value | humanizePercentage }}')
  return {
    text: `${evidence.process} will have a full disk ${when}, at the recent rate; ${share} is free.`,
    action,
  }
}

/** Says what is on the replica's disk, and advises to delete keys only if they take most of it. */
function spaceAdvice(evidence: Evidence, replica: Target | undefined): string {
  const size = figureOf(evidence, 'diskSizeBytes', replica)
  const free = figureOf(evidence, 'diskFreeBytes', replica)
  if (replica === undefined || size === undefined || free === undefined) return SPACE_ADVICE
  const machine = machineOf(replica)
  // No metric names the file system, so a replica with a disk of the same size counts as sharing it.
  const sharing = evidence.observation.targets.filter(
    one => machineOf(one) === machine && figureOf(evidence, 'diskSizeBytes', one) === size,
  )
  const own = sharing.reduce((sum, one) => sum + (figureOf(evidence, 'replicaBytes', one) ?? 0), 0)
  if (own === 0) return SPACE_ADVICE
  const others = Math.max(0, size - free - own)
  const usage = `On ${machine}, replicas take ${bytesText(own)} of the disk and other files ${bytesText(others)}${archiveText(evidence, machine)}.`
  if (own >= others) return `${usage} ${SPACE_ADVICE}`
  return `${usage} Find those files with du -x there, and remove them or add space.`
}

function archiveText({ observation }: Evidence, machine: string): string {
  const archive = observation.details('archiveBytes').find(series => {
    const { target } = new Evidence(series, observation)
    return target !== undefined && machineOf(target) === machine
  })
  return archive === undefined ? '' : `; its trace archive has ${bytesText(archive.value)}`
}

function figureOf(
  { observation }: Evidence,
  detail: Detail,
  replica: Target | undefined,
): number | undefined {
  const isOwn = ({ labels }: Series): boolean =>
    labels.role === replica?.role &&
    labels.group === String(replica?.gid) &&
    labels.replica === String(replica?.replica)
  return observation.details(detail).find(isOwn)?.value
}
