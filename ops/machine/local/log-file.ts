// The local cluster's full log, kept so that a crash can be investigated after a quiet `npm start`.

import { appendFileSync, renameSync, statSync } from 'node:fs'

/** At this size the file is rotated to FILE.1, so the log takes at most about twice as much. */
const FILE_BYTES_MAX = 10 * 1024 * 1024

/**
 * Returns a function that appends a line. A failure is reported once, and never stops the cluster.
 */
export function logFileWriter(
  file: string,
  onFailure: (error: unknown) => void,
  bytesMax = FILE_BYTES_MAX,
): (line: string) => void {
  let isFailing = false
  return line => {
    try {
      const bytes = statSync(file, { throwIfNoEntry: false })?.size ?? 0
      if (bytes >= bytesMax) renameSync(file, `${file}.1`)
      appendFileSync(file, `${line}\n`, { mode: 0o600 })
      isFailing = false
    } catch (error) {
      if (!isFailing) onFailure(error)
      isFailing = true
    }
  }
}
