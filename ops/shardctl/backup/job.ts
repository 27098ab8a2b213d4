// What single and continuous backups share: their access to the cluster, and how a finished file is
// shown.

import { bytesText, durationText, plural } from '../../cluster-state/format.ts'
import type { ContinuousOptions } from '../../procedures/backup/continuous.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import type { FinishedFile } from '../../procedures/backup/source.ts'
import type { Progress } from '../progress.ts'
import type { Session } from '../session.ts'
import type { MeasureExtent } from './report.ts'

export type BackupJob = {
  readonly session: Session
  readonly progress: Progress
  readonly source: Pick<
    ContinuousOptions,
    | 'cluster'
    | 'savedJobs'
    | 'recipients'
    | 'scanBytesPerSecond'
    | 'allowsLost'
    | 'silenceMs'
    | 'stallMsMax'
    | 'portWith'
    | 'onScan'
    | 'onWarning'
  >
  /** Aborted by the first SIGINT or SIGTERM, with the signal's name as the reason. */
  readonly interrupted: AbortSignal
  /** Aborted by a second SIGINT or SIGTERM. */
  readonly interruptedAgain: AbortSignal
  /** Must be called whenever a backup file has become durable. */
  readonly onFinished: (measure: MeasureExtent, isHousekeepingFailing?: boolean) => void
}

export function resultOf({ origin, cut, written, isFull }: FinishedFile) {
  const { config, id: trace, lost: lostShards } = cut
  const identity = origin.identity?.id ?? null
  const cutMs = Math.ceil(cut.tookMs)
  return { at: isoOf(cut.at), identity, config, isFull, ...written, cutMs, trace, lostShards }
}

export function textOf(finished: FinishedFile): string {
  const { at, isFull, keyRecords, bytes, cutMs, trace, lostShards } = resultOf(finished)
  const lost = lostShards.length === 0 ? '' : `; lost shards are empty: ${lostShards.join(', ')}`
  const size = `${plural(keyRecords, 'record')}, ${bytesText(bytes)}`
  return `backed up ${isFull ? 'the cluster' : 'changes'} as of ${at}: ${size}${lost}
the cut took ${cutMs} ms: shardctl trace request ${trace}`
}

/** The warning about clock skew. `skewMs` is how far this machine's clock is ahead. */
export function skewText(skewMs: number): string {
  const skew = `${durationText(1000 * Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'}`
  return `this machine's clock is ${skew} the cluster's, whose time is used`
}
