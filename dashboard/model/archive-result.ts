// Queries the archive and turns a failure into a message, so that the page still renders.

import type { ArchiveClient, Found } from '../../ops/archive/client.ts'

export type ArchiveResult<T> = {
  readonly value: T | null
  /** An error message; null if the archive responded. */
  readonly problem: string | null
  /** The archive responded, but does not have the requested item. */
  readonly isAbsent: boolean
}

export async function queryArchive<T>(
  archive: ArchiveClient | null,
  query: (archive: ArchiveClient) => Promise<Found<T>>,
): Promise<ArchiveResult<T>> {
  if (archive === null) {
    return {
      value: null,
      problem: 'No trace archive is configured for this dashboard.',
      isAbsent: false,
    }
  }
  const found = await query(archive)
  if (found.type === 'found') return { value: found.value, problem: null, isAbsent: false }
  if (found.type === 'absent') return { value: null, problem: null, isAbsent: true }
  const advice =
    found.code === 'unreachable' ? ' Start it; nodes queue their spans until it is back.' : ''
  return { value: null, problem: `${sentence(found.reason)}${advice}`, isAbsent: false }
}

function sentence(reason: string): string {
  return `${reason.charAt(0).toUpperCase()}${reason.slice(1)}.`
}
