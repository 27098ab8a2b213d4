// shardctl report: status, findings, metrics and traces in one .tar.gz, without keys, values or
// tokens.

import { escaped } from '../../../server/process/log.ts'
import { versionText } from '../../../server/process/version.ts'
import { verdictText } from '../../health/verdict-text.ts'
import { Bundle, type MissingPart } from '../../report/bundle.ts'
import { addArchive, addMachines, addNodes } from '../../report/processes.ts'
import { redactConfigurations } from '../../report/redaction.ts'
import type { TraceSelection } from '../../report/traces.ts'
import { bytesText, plural } from '../../views/format.ts'
import { buildFile } from '../output-file.ts'
import { Progress } from '../progress.ts'
import { CODE, type Session, show, wholeNumber } from '../session.ts'
import { locateArchive } from './archive-location.ts'
import { healthOf } from './health.ts'
import { type IntervalFlags, intervalOf } from './trace.ts'

export type ReportFlags = IntervalFlags & { readonly spans: string; readonly force?: boolean }

const CONFIGURATIONS_MAX = 20

const CONTENTS = `health.txt, health.json  findings: causes, symptoms and what to do
status.txt               one line per node
configurations.json      the latest ${CONFIGURATIONS_MAX} configurations
machines.json            with agents: the machines, the controller's work and its history
clients.json             requests, refusals and last use by the name of each token
nodes/                   each node's status and Prometheus metrics
archive/                 the trace archive's status, metrics and audit
traces.db                SQLite; docs/on-call/trace-archive.md has its tables and example queries

It contains no keys, values or tokens. It does contain addresses, the names of nodes and tokens,
paths and keyed hashes of keys.`

export async function report(
  session: Session,
  path: string | undefined,
  flags: ReportFlags,
): Promise<number> {
  const selection = { ...intervalOf(flags), spansPerClass: wholeNumber(flags.spans, '--spans') }
  const now = new Date().toISOString()
  const name = `shardglass-report-${now.replace(/[-:]|\.\d+/g, '')}`
  const file = path ?? `${name}.tar.gz`
  const progress = new Progress(session)
  progress.show('collecting…')
  const { files, missing, bytes } = await buildFile(file, flags, async draft => {
    const bundle = new Bundle(draft)
    await collect(bundle, session, selection)
    const title = `Shardglass report of ${now}, by shardctl ${versionText}`
    await bundle.addText(
      'README.txt',
      [title, '', CONTENTS, '', ...bundle.missing.map(missingText)].join('\n'),
    )
    await bundle.pack(name)
    return { files: bundle.names, missing: bundle.missing }
  }).finally(() => progress.clear())
  const wrote = `wrote ${file} (${plural(files.length, 'file')}, ${bytesText(bytes)})`
  show(session, { file, bytes, files, missing }, [...missing.map(missingText), wrote].join('\n'))
  const hasResponse = files.some(one => one.endsWith('/status.json'))
  return hasResponse ? CODE.ok : CODE.unavailable
}

/** Collects all parts of the report, in parallel so that dead processes' timeouts do not add up. */
async function collect(bundle: Bundle, session: Session, selection: TraceSelection): Promise<void> {
  const { token, timeoutMs, isKnown } = session
  const access = { token, timeoutMs }
  const seeds = [...(isKnown.shardmasters ? session.givenMasters : []), ...session.knownNodes]
  await Promise.all([
    bundle.attempt('health', async () => {
      const verdict = await healthOf(session)
      await bundle.addJson('health.json', verdict)
      await bundle.addText('health.txt', verdictText(verdict))
    }),
    bundle.attempt('configurations', async () => {
      const history = await session.shardmasters.history(CONFIGURATIONS_MAX)
      await bundle.addJson('configurations.json', redactConfigurations(history))
    }),
    bundle.attempt('machines', () => addMachines(bundle, session.shardmasters)),
    bundle.attempt('nodes', () => addNodes(bundle, seeds, access)),
    bundle.attempt('archive', async () => {
      if (!(await locateArchive(session)) || session.archiveUrl === null)
        throw new Error('pass --archive to include traces')
      await addArchive(bundle, [session.archiveUrl, ...session.otherArchives], access, selection)
    }),
  ])
}

function missingText({ part, reason }: MissingPart): string {
  return escaped(`missing: ${part}: ${reason}`)
}
