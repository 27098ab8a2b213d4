// The framing of a backup file: a signature line, then frames. Each frame's checksum covers the
// previous checksum, so a frame that is missing, repeated or taken from another file is detected
// just like a changed byte.

import { createHash } from 'node:crypto'
import type { BackupSchedule } from '../../../server/shardmaster/fleet/backup-schedule.ts'
import type { Origin } from './records.ts'

/** Format 2 may have rows and tokens of keyspaces. Other backups stay readable by older releases. */
export const FORMAT = 2
export const SIGNATURE = 'shardglass backup '
export const FIRST_LINES = {
  native: Buffer.from(`${SIGNATURE}1\n`),
  withKeyspaces: Buffer.from(`${SIGNATURE}${FORMAT}\n`),
} as const

export const FRAME = { header: 1, records: 2, cut: 3 } as const
/**
 * A frame's head: kind (1 byte), length (4), and the length's complement (4), which tells a damaged
 * length from a truncated file.
 */
export const HEAD_BYTES = 9
export const CHECKSUM_BYTES = 32
/**
 * The size limit of a payload, both before and after compression. The largest frame is the cut of a
 * million shards.
 */
export const PAYLOAD_BYTES_MAX = 32 * 1024 * 1024

/** A job that the cluster expects a backup from, at least every `alertAfterMs`. */
export type SavedJob = {
  readonly name: string
  readonly alertAfterMs: number
  /** Only for the backup that the cluster runs by itself. */
  readonly schedule?: BackupSchedule
}

export type Header = Origin & {
  /** A random id, so that no two files have the same checksums. */
  readonly id: string
  /** The last checksum of the file that this one continues, in hex; null in a full backup. */
  readonly previous: string | null
  /** A chain's `--keep` (settings.ts). 0: forever; null: none was chosen. Missing before 0.7.0. */
  readonly keepMs?: number | null
  /** The public age keys; empty for `--no-encrypt`. Missing before 0.7.0, or if none were chosen. */
  readonly recipients?: readonly string[]
  /** The jobs with a deadline when the full backup began. Missing if there were none. */
  readonly jobs?: readonly SavedJob[]
  /** The cluster's epoch when a single backup began. Missing if it was 0, and before 0.7.0. */
  readonly epoch?: number
}

/** A backup that cannot be used, with the cause. */
export class BackupError extends Error {
  override readonly name = 'BackupError'
  readonly code:
    | 'not-a-backup'
    | 'backup-truncated'
    | 'backup-damaged'
    | 'backup-too-new'
    | 'backup-incomplete'
    | 'backup-encrypted'
    | 'no-backup'

  constructor(code: BackupError['code'], message: string) {
    super(message)
    this.code = code
  }
}

export function headOf(kind: number, length: number): Buffer {
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUInt8(kind, 0)
  head.writeUInt32LE(length, 1)
  head.writeUInt32LE(~length >>> 0, 5)
  return head
}

/** A frame's checksum. `before` is the previous frame's checksum, or the file's first line. */
export function checksumOf(
  before: Uint8Array,
  head: Uint8Array,
  ...payload: readonly Uint8Array[]
): Buffer {
  const hash = createHash('sha256').update(before).update(head)
  for (const piece of payload) hash.update(piece)
  return hash.digest()
}
