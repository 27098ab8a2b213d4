// Rejects a remote location where a local path is expected. `gs://bucket/prod` is also a valid
// relative path, and a backup written there would stay on the machine that it should outlive.

import { UsageError } from './session.ts'

/** A URL, or the `remote:path` and `user@host:path` of rclone, restic and scp. */
const REMOTE = /^(?:[\w.+-]+@)?[a-z\d][\w.+-]*:/i
/** The colons of `nightly-02:30.backup` or `2026-11-25T14:02` belong to a time. */
const TIME_OF_DAY = /^[^:@]*\d\d:[0-5]\d/

const ALTERNATIVES = {
  backup: 'give s3://BUCKET/FILE, or pipe shardctl backup - into an upload, such as rclone rcat',
  '--follow':
    'give s3://BUCKET/FOLDER, or follow into a local folder and copy that with rclone sync, restic or rsync',
  source: 'give s3://BUCKET/PATH, download it first, or pipe it in and give - as the backup',
  output: 'write a local file and copy that',
} as const

export function refuseRemote(path: string, use: keyof typeof ALTERNATIVES): void {
  if (!REMOTE.test(path) || TIME_OF_DAY.test(path)) return
  // Quote only the scheme: a URL may carry a password.
  const start = `${path.slice(0, path.indexOf(':'))}:…`
  throw new UsageError(
    `${start} is not a local path: ${ALTERNATIVES[use]}; for a local name with a colon, begin with ./`,
  )
}
