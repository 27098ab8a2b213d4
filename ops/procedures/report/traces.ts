// Adds traces to a support report. Takes the latest spans of each retention class separately, so
// that the size is bounded and common spans do not displace rare ones such as elections.

import { RETENTION_CLASSES } from '../../../server/telemetry/otlp/archive-responses.ts'
import type { ArchiveClient, ScanQuery } from '../../archive/client.ts'
import { scanPages, writeExport } from '../../archive/export.ts'
import type { ExportFile } from '../../archive/export-file.ts'
import type { Bundle } from './bundle.ts'
import { redactSpan } from './redaction.ts'

export type TraceSelection = Pick<ScanQuery, 'from' | 'to'> & { readonly spansPerClass: number }

/** `gaps` are messages about spans that were unreadable. */
type ClassCopy = { readonly spans: number; readonly gaps: ReadonlySet<string> }

export function addTraces(
  bundle: Bundle,
  archive: ArchiveClient,
  selection: TraceSelection,
): Promise<void> {
  const { spansPerClass, ...interval } = selection
  const copyAll = async (file: ExportFile): Promise<void> => {
    const copies: ClassCopy[] = []
    for (const name of RETENTION_CLASSES) {
      const query = { ...interval, class: name, reverse: true, limit: spansPerClass }
      copies.push(await copyClass(file, archive, query))
    }
    // A dead archive is a gap in every class, though the other one has most of its spans.
    const copied = copies.reduce((sum, { spans }) => sum + spans, 0)
    for (const gap of new Set(copies.flatMap(({ gaps }) => [...gaps])))
      bundle.addMissing(`any spans beyond the ${copied} in traces.db`, gap)
  }
  // If the archive fails halfway, the spans copied so far are kept.
  return bundle.addFile('traces.db', path =>
    writeExport(path, file => bundle.attempt('traces', () => copyAll(file))),
  )
}

/** Copies up to `limit` spans of one class. */
async function copyClass(
  file: ExportFile,
  archive: ArchiveClient,
  { limit, ...query }: ScanQuery & { readonly limit: number },
): Promise<ClassCopy> {
  const gaps = new Set<string>()
  const ids = new Set<string>()
  const copied = new Set<string>()
  for await (const page of scanPages(archive, query)) {
    const wanted = page.spans.filter(span => ids.add(span.traceId + span.spanId).size <= limit)
    for (const span of wanted.flatMap(one => redactSpan(one) ?? [])) {
      file.add(span)
      copied.add(span.traceId + span.spanId)
    }
    for (const gap of page.gaps) gaps.add(gap)
    if (ids.size <= limit) continue
    file.note('truncated', `only the latest ${limit} ${query.class} spans`)
    break
  }
  return { spans: copied.size, gaps }
}
