// The I/O and clocks that a Capture (capture.ts) needs to take a backup. shardctl supplies HTTP and
// real time; the simulation supplies its own.

import type { BackupRequest, BackupResult } from '../../../../server/shardkv/backup/protocol.ts'
import type { Config } from '../../../../server/shardmaster/config/config.ts'

export type NoResponse = { readonly type: 'silent'; readonly cause: string }

export type Port = {
  /**
   * Sends a request to one replica. Rejects only if the backup must end, for example because its
   * token is not accepted. With `relayTo`, that replica passes the request on to another.
   */
  call(
    target: { readonly url: string; readonly replica: number; readonly relayTo?: number },
    request: BackupRequest,
    silenceMs: number,
  ): Promise<BackupResult | NoResponse>
  /** The latest configuration; null if the shardmasters do not respond. */
  config(): Promise<Pick<Config, 'groups'> | null>
  sleep(ms: number): Promise<void>
  /** The monotonic time in ms. */
  now(): number
  /** The cluster's wall time. */
  wallMs(): number
  /** This machine's wall time, if it can differ from the cluster's. */
  localWallMs?(): number
  /** Returns a unique id for a cut, which is also the id of the cut's trace. */
  newCutId(): string
}

/** The cluster does not allow a backup now. The capture that threw this can be continued later. */
export class CaptureError extends Error {
  override readonly name = 'CaptureError'
}

/** A different cluster now responds at these addresses. The capture cannot be continued. */
export class ClusterReplaced extends Error {
  override readonly name = 'ClusterReplaced'
}
