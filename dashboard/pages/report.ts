// The download of a support report: that of `shardctl report`, collected with the user's token.

import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { verdictText } from '../../ops/monitoring/health/verdict-text.ts'
import {
  type ReportSources,
  reportName,
  writeReport,
} from '../../ops/procedures/report/contents.ts'
import type { Action, Outcome, PageContext } from '../page.ts'
import { isDiskFull } from '../recorder/journal.ts'
import { failure } from '../views/failure.tsx'
import { plural } from '../views/format.ts'
import { REPORT_AGES, REPORT_PATH, REPORT_SPANS_MAX } from '../views/report-panel.tsx'

const SETTINGS = { section: 'settings', href: '/settings' } as const
/** For one request to a node or an archive. */
const TIMEOUT_MS = 10_000

/** A report asks every node and the archive, so this process collects one at a time. */
let isCollecting = false

export const reportAction: Action = {
  path: REPORT_PATH,
  role: 'admin',
  async run(context, form) {
    const since = form.get('since') ?? ''
    if (!REPORT_AGES.has(since)) return failure(SETTINGS, 400, 'Choose how far back the traces go.')
    if (isCollecting)
      return failure(SETTINGS, 429, 'Another report is being collected. Try again in a minute.')
    isCollecting = true
    try {
      return await download(context, since)
    } catch (error) {
      if (!isDiskFull(error)) throw error
      const text = "The dashboard's disk lacks room for the report: use shardctl report."
      return failure(SETTINGS, 507, text)
    } finally {
      isCollecting = false
    }
  },
}

async function download(context: PageContext, since: string): Promise<Outcome> {
  const { services, session } = context
  const sources = await sourcesOf(context, since)
  const folder = await mkdtemp(join(tmpdir(), 'shardglass-report-'))
  try {
    const path = join(folder, 'report')
    await services.audit.around(
      session.grant.name,
      'download a support report',
      () => writeReport(path, sources),
      ({ missing }) =>
        missing.length === 0 ? 'done' : `done, without ${plural(missing.length, 'part')}`,
    )
    // An open file outlives its name, so nothing is left behind however the download ends.
    const pieces = piecesOf(await open(path))
    const name = `${reportName(sources.at)}.tar.gz`
    return { type: 'download', name, contentType: 'application/gzip', pieces }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/** The stream closes the file at its end, and when the generator is ended early. */
async function* piecesOf(file: FileHandle): AsyncGenerator<Uint8Array> {
  yield* file.createReadStream()
}

async function sourcesOf(
  { services: { reader, clients, nowMs }, session: { token } }: PageContext,
  since: string,
): Promise<ReportSources> {
  const { nodes } = await reader.current()
  return {
    author: 'dashboard',
    at: new Date(nowMs()),
    access: { token, timeoutMs: TIMEOUT_MS },
    shardmasters: clients.of(token).shardmasters,
    seeds: nodes.map(({ url }) => url),
    selection: { from: since, spansPerClass: REPORT_SPANS_MAX },
    async health() {
      const verdict = await reader.health.current()
      return { verdict, text: verdictText(verdict) }
    },
    async archives() {
      const [url, ...others] = clients.archiveUrls
      if (url === undefined) throw new Error('the dashboard knows of no trace archive')
      return [url, ...others]
    },
  }
}
