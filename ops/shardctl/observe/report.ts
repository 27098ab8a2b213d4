// shardctl report: status, findings, metrics and traces in one .tar.gz, without keys, values or
// tokens.

import { bytesText, plural } from '../../cluster-state/format.ts'
import { verdictText } from '../../monitoring/health/verdict-text.ts'
import {
  missingText,
  type ReportSources,
  reportName,
  writeReport,
} from '../../procedures/report/contents.ts'
import { buildFile } from '../output-file.ts'
import { Progress } from '../progress.ts'
import { CODE, type Session, show, wholeNumber } from '../session.ts'
import { locateArchive } from './archive-location.ts'
import { healthOf } from './health.ts'
import { type IntervalFlags, intervalOf } from './trace.ts'

export type ReportFlags = IntervalFlags & { readonly spans: string; readonly force?: boolean }

export async function report(
  session: Session,
  path: string | undefined,
  flags: ReportFlags,
): Promise<number> {
  const sources = sourcesOf(session, flags)
  const file = path ?? `${reportName(sources.at)}.tar.gz`
  const progress = new Progress(session)
  progress.show('collecting…')
  const { files, missing, bytes } = await buildFile(file, flags, draft =>
    writeReport(draft, sources),
  ).finally(() => progress.clear())
  const wrote = `wrote ${file} (${plural(files.length, 'file')}, ${bytesText(bytes)})`
  show(session, { file, bytes, files, missing }, [...missing.map(missingText), wrote].join('\n'))
  const hasResponse = files.some(one => one.endsWith('/status.json'))
  return hasResponse ? CODE.ok : CODE.unavailable
}

function sourcesOf(session: Session, flags: ReportFlags): ReportSources {
  const { token, timeoutMs, isKnown, shardmasters } = session
  return {
    author: 'shardctl',
    at: new Date(),
    access: { token, timeoutMs },
    shardmasters,
    seeds: [...(isKnown.shardmasters ? session.givenMasters : []), ...session.knownNodes],
    selection: { ...intervalOf(flags), spansPerClass: wholeNumber(flags.spans, '--spans') },
    async health() {
      const verdict = await healthOf(session)
      return { verdict, text: verdictText(verdict) }
    },
    async archives() {
      if (!(await locateArchive(session)) || session.archiveUrl === null)
        throw new Error('pass --archive to include traces')
      return [session.archiveUrl, ...session.otherArchives]
    },
  }
}
