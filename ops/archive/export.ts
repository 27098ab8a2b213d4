// Copies spans from a running archive into an export file, one page at a time.

import type { ScanAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import type { ArchiveClient, Found, ScanQuery } from './client.ts'
import type { ExportFile } from './export-file.ts'

const PAGE_SPANS = 1_000

/** The archive did not deliver a page. */
export class ScanFailure extends Error {
  override readonly name = 'ScanFailure'
  readonly result: Extract<Found<never>, { type: 'failed' }>

  constructor(result: ScanFailure['result']) {
    super(result.reason)
    this.result = result
  }
}

/**
 * Yields all pages of a scan. Later requests reuse the absolute interval of the first response, so
 * that relative times such as `1h` and `now` do not drift.
 */
export async function* scanPages(
  archive: ArchiveClient,
  query: ScanQuery,
): AsyncGenerator<ScanAnswer> {
  let pending = archive.scan({ ...query, to: query.to ?? 'now', limit: PAGE_SPANS })
  for (;;) {
    const found = await pending
    if (found.type === 'failed') throw new ScanFailure(found)
    if (found.type === 'absent') {
      const reason = 'this address cannot export spans: upgrade the archive'
      throw new ScanFailure({ type: 'failed', code: 'refused', reason })
    }
    const { fromMicros, toMicros, next } = found.value
    if (next === null) return yield found.value
    const [from, to] = [microsText(fromMicros), microsText(toMicros)]
    // The archive prepares the next page while the caller writes this one.
    pending = archive.scan({ ...query, from, to, limit: PAGE_SPANS, before: next })
    yield found.value
  }
}

/** Pads to 16 digits, because the archive infers the unit of a timestamp from its length. */
function microsText(micros: number): string {
  return String(micros).padStart(16, '0')
}

/** Creates the file, lets `fill` add to it, and resolves to the number of spans. */
export async function writeExport(
  path: string,
  fill: (file: ExportFile) => Promise<void>,
): Promise<number> {
  // SQLite is loaded on demand, because shardctl needs it only for exports.
  const file = new (await import('./export-file.ts')).ExportFile(path)
  try {
    await fill(file)
    file.finish()
    return file.count
  } finally {
    file.close()
  }
}
