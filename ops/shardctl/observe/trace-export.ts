// shardctl trace export: the spans of an interval as one SQLite file.

import { escaped } from '../../../server/process/log.ts'
import type { ArchiveClient, ScanQuery } from '../../archive/client.ts'
import { ScanFailure, scanPages, writeExport } from '../../archive/export.ts'
import { bytesText, plural, timeText } from '../../cluster-state/format.ts'
import { buildFile } from '../output-file.ts'
import { Progress } from '../progress.ts'
import { CODE, type Session, say, show } from '../session.ts'
import { type IntervalFlags, intervalOf, reportArchiveFailure, withArchive } from './trace.ts'

export type ExportFlags = IntervalFlags & { readonly name?: string; readonly force?: boolean }

export function exportTraces(session: Session, file: string, flags: ExportFlags): Promise<number> {
  const query = { ...intervalOf(flags), name: flags.name }
  const progress = new Progress(session)
  return withArchive(session, async archive => {
    try {
      const built = buildFile(file, flags, draft => copy(archive, query, draft, progress))
      const { spans, bytes, gaps } = await built.finally(() => progress.clear())
      const text = `wrote ${plural(spans, 'span')} to ${file} (${bytesText(bytes)})`
      show(session, { file, spans, bytes, gaps }, text)
      if (!session.isJson) for (const gap of gaps) say(`incomplete: ${escaped(gap)}`)
      return gaps.length === 0 ? CODE.ok : CODE.notMet
    } catch (error) {
      if (error instanceof ScanFailure) return reportArchiveFailure(session, error.result)
      throw error
    }
  })
}

async function copy(
  archive: ArchiveClient,
  query: ScanQuery,
  path: string,
  progress: Progress,
): Promise<{ readonly spans: number; readonly gaps: readonly string[] }> {
  const gaps = new Set<string>()
  const spans = await writeExport(path, async file => {
    for await (const page of scanPages(archive, query)) {
      for (const span of page.spans) file.add(span)
      for (const gap of page.gaps) gaps.add(gap)
      progress.show(plural(file.count, 'span'))
      if (page.next !== null) continue
      file.note('since', timeText(page.fromMicros))
      file.note('until', timeText(page.toMicros))
    }
    for (const gap of gaps) file.note('gap', gap)
    // Record how far back each retention class reaches. Otherwise an hour of which only the slow
    // spans remain would look slow.
    const status = await archive.status()
    const retention = status.type === 'found' ? status.value.retention : undefined
    for (const { class: name, oldestMicros } of retention ?? []) {
      if (oldestMicros !== null) file.note(`oldest ${name}`, timeText(oldestMicros))
    }
  })
  return { spans, gaps: [...gaps] }
}
