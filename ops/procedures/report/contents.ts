// What a support report holds, for `shardctl report` and the dashboard's download.

import type { ShardmasterClient } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { versionText } from '../../../server/process/version.ts'
import { Bundle, type MissingPart } from './bundle.ts'
import { type Access, addArchive, addMachines, addNodes } from './processes.ts'
import { redactConfigurations } from './redaction.ts'
import type { TraceSelection } from './traces.ts'

export type ReportSources = {
  /** The program that makes the report, for its README. */
  readonly author: string
  readonly at: Date
  readonly access: Access
  readonly shardmasters: ShardmasterClient
  /** Base URLs of known nodes. Any one that is up lists the others. */
  readonly seeds: readonly string[]
  readonly health: () => Promise<{ readonly verdict: unknown; readonly text: string }>
  /** Resolves to the archives' base URLs, or rejects with the reason that none is known. */
  readonly archives: () => Promise<readonly [string, ...string[]]>
  readonly selection: TraceSelection
}

export type ReportContents = {
  readonly files: readonly string[]
  readonly missing: readonly MissingPart[]
}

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

/** The name of the report's folder, and by default that of its file without `.tar.gz`. */
export function reportName(at: Date): string {
  return `shardglass-report-${at.toISOString().replace(/[-:]|\.\d+/g, '')}`
}

/** Writes the .tar.gz to `path`. Scratch files go beside it, and the caller removes them. */
export async function writeReport(path: string, sources: ReportSources): Promise<ReportContents> {
  const { at, author } = sources
  const bundle = new Bundle(path)
  await collect(bundle, sources)
  const title = `Shardglass report of ${at.toISOString()}, by ${author} ${versionText}`
  const lines = [title, '', CONTENTS, '', ...bundle.missing.map(missingText)]
  await bundle.addText('README.txt', lines.join('\n'))
  await bundle.pack(reportName(at))
  return { files: bundle.names, missing: bundle.missing }
}

export function missingText({ part, reason }: MissingPart): string {
  return escaped(`missing: ${part}: ${reason}`)
}

/** Collects all parts of the report, in parallel so that dead processes' timeouts do not add up. */
async function collect(bundle: Bundle, sources: ReportSources): Promise<void> {
  const { access, shardmasters, seeds, selection } = sources
  await Promise.all([
    bundle.attempt('health', async () => {
      const { verdict, text } = await sources.health()
      await bundle.addJson('health.json', verdict)
      await bundle.addText('health.txt', text)
    }),
    bundle.attempt('configurations', async () => {
      const history = await shardmasters.history(CONFIGURATIONS_MAX)
      await bundle.addJson('configurations.json', redactConfigurations(history))
    }),
    bundle.attempt('machines', () => addMachines(bundle, shardmasters)),
    bundle.attempt('nodes', () => addNodes(bundle, seeds, access)),
    bundle.attempt('archive', async () =>
      addArchive(bundle, await sources.archives(), access, selection),
    ),
  ])
}
