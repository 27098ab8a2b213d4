// Adds traces to a support report. Takes the latest spans of each retention class separately, so
// that the size is bounded and common spans do not displace rare ones such as elections.

import { RETENTION_CLASSES } from '../../../server/telemetry/otlp/archive-responses.ts'
import type { ArchiveClient, ScanQuery } from '../../archive/client.ts'
import { scanPages, writeExport } from '../../archive/export.ts'
import type { ExportFile } from '../../archive/export-file.ts'
import type { Bundle } from './bundle.ts'
import { redactSpan } from './redaction.ts'

export type TraceSelection = Pick<ScanQuery, 'from' | 'to'> & { readonly spansPerClass: number }

export function addTraces(
  bundle: Bundle,
  archive: ArchiveClient,
  selection: TraceSelection,
): Promise<void> {
  const { spansPerClass, ...interval } = selection
  const copyAll = async (file: ExportFile): Promise<void> => {
    for (const name of RETENTION_CLASSES) {
      const query = { ...interval, class: name, reverse: true, limit: spansPerClass }
      for (const gap of await copyClass(file, archive, query))
        bundle.addMissing(`${name} spans`, gap)
    }
  }
  // If the archive fails halfway, the spans copied so far are kept.
  return bundle.addFile('traces.db', path =>
    writeExport(path, file => bundle.attempt('traces', () => copyAll(file))),
  )
}

/**
 * Copies up to `limit` spans of one class. Resolves to messages about spans that were unreadable.
 */
async function copyClass(
  file: ExportFile,
  archive: ArchiveClient,
  { limit, ...query }: ScanQuery & { readonly limit: number },
): Promise<ReadonlySet<string>> {
  const gaps = new Set<string>()
  const ids = new Set<string>()
  for await (const page of scanPages(archive, query)) {
    const wanted = page.spans.filter(span => ids.add(span.traceId + span.spanId).size <= limit)
    for (const span of wanted.map(redactSpan)) if (span !== null) file.add(span)
    for (const gap of page.gaps) gaps.add(gap)
    if (ids.size <= limit) continue
    file.note('truncated', `only the latest ${limit} ${query.class} spans`)
    break
  }
  return gaps
}
