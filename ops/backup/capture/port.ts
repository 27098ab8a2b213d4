// All that taking a backup needs from outside. shardctl supplies HTTP and real time, the simulation its own.

import type { BackupRequest, BackupResult } from '../../../server/shardkv/backup/protocol.ts'
import type { Config } from '../../../server/shardmaster/config.ts'

export type NoResponse = { readonly type: 'silent'; readonly cause: string }

export type Port = {
  /** Rejects only if the backup must end, for example over its token. */
  call(
    target: { readonly url: string; readonly replica: number },
    request: BackupRequest,
    silenceMs: number,
  ): Promise<BackupResult | NoResponse>
  /** The latest configuration; null if the shardmasters do not respond. */
  config(): Promise<Pick<Config, 'groups'> | null>
  sleep(ms: number): Promise<void>
  /** Monotonic, ms. */
  now(): number
  /** The cluster's wall time. */
  wallMs(): number
  /** This machine's, if it has its own. */
  localWallMs?(): number
  /** Unique; also the id of the cut's trace. */
  newCutId(): string
}

/** The cluster does not allow a backup now. A capture that has thrown it can be continued later. */
export class CaptureError extends Error {
  override readonly name = 'CaptureError'
}

/** Another cluster responds than the one that the backup began with. The capture cannot be continued. */
export class ClusterReplaced extends Error {
  override readonly name = 'ClusterReplaced'
}
