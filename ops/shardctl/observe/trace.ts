// `shardctl trace`: read-only queries of the archive for a slot, a handoff, a request, the slowest
// instances and the cluster's timeline.

import { nodesOf } from '../../../server/client/clerk.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import type {
  HandoffLine,
  InstanceLine,
  TimelineLine,
} from '../../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { ArchiveClient, type Found } from '../../archive/client.ts'
import { TIME_FORMS, timeOf } from '../../archive/times.ts'
import { explainAbsentInstance } from '../../cluster-state/absence.ts'
import { type ActiveMove, activeMoves, activeMovesText } from '../../cluster-state/active-moves.ts'
import { columns, nodeViews } from '../../cluster-state/cluster-view.ts'
import { bytesText, durationText, timeText } from '../../cluster-state/format.ts'
import { viewsBehind } from '../../cluster-state/reach/views-behind.ts'
import { NO_NAMES, type ReplicaNames, replicaNames } from '../../cluster-state/replica-names.ts'
import { retentionText } from '../../cluster-state/retention.ts'
import { durationFormat } from '../../cluster-state/time-scale.ts'
import {
  handoffText,
  instanceText,
  requestText,
  slowestPart,
} from '../../cluster-state/trace-text.ts'
import { namesIn } from '../names.ts'
import { CODE, microsOf, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { locateArchive } from './archive-location.ts'

/** The timeout for the shardmasters, which are only needed for names and moves in progress. */
const CONFIG_TIMEOUT_MS = 1_000
/** How many configurations are searched for the address that a replica had at a span's time. */
const RECENT_CONFIGS = 20
const CLOCK_TOLERANCE_MS = 2_000

export type IntervalFlags = {
  readonly since: string
  readonly until?: string
  readonly group?: string
}
export type SinceFlags = IntervalFlags & { readonly limit: string }

export async function instance(session: Session, place: string): Promise<number> {
  const match = /^(\d{1,10})\/(\d{1,16})$/.exec(place)
  if (match === null)
    throw new UsageError(`an instance is GROUP/SLOT, such as 1/4711, not "${place}"`)
  const [gid, slot] = [wholeNumber(match[1] ?? '', 'GROUP'), wholeNumber(match[2] ?? '', 'SLOT')]
  return withArchive(session, async archive => {
    const found = await archive.instance(gid, slot)
    if (found.type === 'absent') {
      return reportAbsent(session, await explainAbsentInstance(archive, gid, slot))
    }
    const namesOf = await namesFor(session, found)
    return showFound(session, found, ({ spans }) =>
      instanceText(gid, slot, spans, width(), namesOf),
    )
  })
}

export async function handoff(
  session: Session,
  shardText: string | undefined,
  flags: { readonly config?: string; readonly limit: string },
): Promise<number> {
  const shard = shardText === undefined ? undefined : wholeNumber(shardText, 'SHARD')
  const config = flags.config === undefined ? undefined : wholeNumber(flags.config, '--config')
  const limit = wholeNumber(flags.limit, '--limit', 1)
  const now = (await movesNow(session)).filter(move => shard === undefined || move.shard === shard)
  if (!session.isJson && now.length > 0) invocation().stdout.write(`${activeMovesText(now)}\n`)
  return withArchive(session, async archive => {
    const query = {
      ...(shard === undefined ? {} : { shard }),
      ...(config === undefined ? {} : { config }),
    }
    const list = await archive.handoffs({ ...query, limit: shard === undefined ? limit : 1 })
    if (list.type !== 'found') return reportArchiveFailure(session, list)
    const isInProgress = now.some(move => config === undefined || move.config === config)
    const [newest] = list.value.handoffs
    if (newest === undefined) {
      const which = shard === undefined ? 'no handoff' : `no handoff of shard ${shard}`
      const at = config === undefined ? '' : ` at configuration ${config}`
      const code = reportAbsent(session, `the archive has ${which}${at}`)
      return isInProgress ? CODE.ok : code
    }
    if (shard === undefined)
      return showFound(session, list, value => withRest(handoffTable(value.handoffs), value))
    const whole = await archive.handoff(newest.config, shard)
    return showFound(session, whole, ({ spans }) => handoffText(newest, spans, width()))
  })
}

export async function slow(
  session: Session,
  flags: SinceFlags & { readonly minMs?: string },
): Promise<number> {
  const minMicros = microsOf(flags.minMs ?? '0', 1e3, '--min-ms must be milliseconds')
  return withArchive(session, async archive => {
    const query = {
      ...pageOf(flags),
      order: 'slowest',
      minMicros: Math.round(minMicros),
    } as const
    const found = await archive.instances(query)
    const namesOf = await namesFor(session, found)
    return showFound(session, found, ({ instances }) =>
      instances.length === 0 ? 'no instance in that time' : slowTable(instances, namesOf),
    )
  })
}

export async function request(session: Session, id: string): Promise<number> {
  // Accept a response's traceparent too, and extract its trace id.
  const traceId = /^[0-9a-f]{2}-([0-9a-f]{32})-/.exec(id)?.[1] ?? id.toLowerCase()
  if (!/^[0-9a-f]{32}$/.test(traceId)) {
    throw new UsageError('a request is named by its trace id (32 hex digits) or its traceparent')
  }
  return withArchive(session, async archive => {
    const found = await archive.request(traceId)
    if (found.type === 'absent') {
      const text = `the archive has no trace ${traceId}
Requests leave a trace when they were slow or failed, when their caller's traceparent is sampled (flag
01), and otherwise by random sampling. Exporters write every second or so: it may still arrive.`
      return reportAbsent(session, text)
    }
    const namesOf = await namesFor(session, found)
    return showFound(session, found, value => requestText(value, width(), namesOf))
  })
}

export async function timeline(session: Session, flags: SinceFlags): Promise<number> {
  return withArchive(session, async archive => {
    const found = await archive.timeline(pageOf(flags))
    return showFound(session, found, value =>
      withRest(
        value.entries.length === 0 ? 'nothing in that time' : timelineTable(value.entries),
        value,
      ),
    )
  })
}

export function status(session: Session): Promise<number> {
  return withArchive(session, async archive =>
    showFound(session, await archive.status(), value => retentionText(value, Date.now())),
  )
}

/** With only --archive, the default nodes may belong to another cluster, and get no token. */
function hasNodes(session: Session): boolean {
  return session.archiveListers.length > 0
}

/** Node names for the text of a trace. While the cluster is down, the text has replica ids. */
async function namesFor(session: Session, found: Found<unknown>): Promise<ReplicaNames> {
  const isSameCluster = session.isKnown.shardmasters && hasNodes(session)
  if (session.isJson || found.type !== 'found' || !isSameCluster) return NO_NAMES
  const recent = await session.shardmasters
    .history(RECENT_CONFIGS, { timeoutMs: CONFIG_TIMEOUT_MS })
    .catch(() => [])
  if (recent[0] === undefined) return NO_NAMES
  const nodes = await viewsBehind(
    [...new Set([...session.givenMasters, ...nodesOf(recent[0])])],
    session.token,
  )
  // A dead node's name is derived from its group.
  const gids = new Map(
    Object.entries(recent[0].groups).flatMap(([gid, urls]) => urls.map(url => [url, Number(gid)])),
  )
  const placed = nodes.map(node => ({ ...node, gid: node.status?.gid ?? gids.get(node.url) ?? 0 }))
  return replicaNames({ recent, nodes }, await namesIn(session, placed))
}

/** The moves in progress according to the nodes; empty if they do not respond. */
async function movesNow(session: Session): Promise<readonly ActiveMove[]> {
  if (!hasNodes(session)) return []
  const latest = await session.shardmasters
    .query(-1, { timeoutMs: CONFIG_TIMEOUT_MS })
    .catch(() => null)
  const members = latest === null ? [] : nodesOf(latest)
  const urls = [...new Set([...session.givenMasters, ...session.knownNodes, ...members])]
  return activeMoves(await nodeViews(urls, session.token))
}

function pageOf(flags: SinceFlags) {
  return { ...intervalOf(flags), limit: wholeNumber(flags.limit, '--limit', 1) }
}

export function intervalOf(flags: IntervalFlags) {
  const { since, until, group } = flags
  for (const [name, text] of Object.entries({ since, until })) {
    // Only validate here: the archive resolves relative times by its own clock.
    if (text === undefined || timeOf(text, Date.now() * 1e3) !== null) continue
    throw new UsageError(`--${name} must be ${TIME_FORMS}, not "${text}"`)
  }
  return {
    from: since,
    ...(until === undefined ? {} : { to: until }),
    ...(group === undefined ? {} : { gid: wholeNumber(group, '--group') }),
  }
}

/** Adds a line to a list that is not complete. */
function withRest(
  list: string,
  page: { readonly next: string | null; readonly isPartial: boolean },
): string {
  if (page.isPartial) return `${list}\nthe archive's search timed out: entries may be missing`
  return page.next === null ? list : `${list}\nolder entries are left out: raise --limit`
}

function timelineTable(entries: readonly TimelineLine[]): string {
  const latestMicros = 1000 * (Date.now() + CLOCK_TOLERANCE_MS)
  const rows = entries
    .map(entry => {
      const { name, startMicros, durationMicros, text } = entry
      const took = durationText(durationMicros)
      if (name !== SPAN.leadership) return { ...entry, at: startMicros, took }
      // This span covers the whole term, and the step-down is its end.
      return {
        ...entry,
        at: startMicros + durationMicros,
        took: '-',
        text: `${text} (led for ${took})`,
      }
    })
    .sort((one, other) => other.at - one.at)
    .map(({ at, gid, node, took, text }) => [
      timeText(at),
      groupText(gid),
      escaped(node),
      took,
      escaped(text) + (at > latestMicros ? ' [dated in the future: a clock was wrong]' : ''),
    ])
  return columns([['WHEN', 'GROUP', 'NODE', 'TOOK', 'WHAT'], ...rows])
}

function handoffTable(handoffs: readonly HandoffLine[]): string {
  const rows = handoffs.map(line => [
    String(line.shard),
    String(line.config),
    `${groupText(line.from)} → ${groupText(line.to)}`,
    timeText(line.startMicros),
    durationText(line.durationMicros),
    line.pauseMicros === null ? '-' : durationText(line.pauseMicros),
    String(line.keys ?? '-'),
    line.bytes === null ? '-' : bytesText(line.bytes),
    escaped(line.outcome ?? '-'),
  ])
  const head = ['SHARD', 'CONFIG', 'GROUPS', 'STARTED', 'TOOK', 'PAUSE', 'KEYS', 'SIZE', 'OUTCOME']
  return columns([head, ...rows])
}

function slowTable(instances: readonly InstanceLine[], namesOf: ReplicaNames): string {
  const duration = durationFormat(Math.max(...instances.map(line => line.durationMicros)))
  const rows = instances.map(line => [
    duration(line.durationMicros),
    `${line.gid}/${line.slot}`,
    timeText(line.startMicros),
    escaped(line.node),
    String(line.commands ?? '-'),
    escaped(line.origin ?? '-'),
    slowestPart(line, namesOf, duration),
  ])
  const head = ['TOOK', 'INSTANCE', 'STARTED', 'LEADER', 'COMMANDS', 'ORIGIN', 'MOST OF IT']
  return columns([head, ...rows])
}

function groupText(gid: number | null): string {
  if (gid === null) return '-'
  return gid === 0 ? 'masters' : String(gid)
}

/** Runs `work` with a client for the session's archive, and closes the client afterwards. */
export async function withArchive(
  session: Session,
  work: (archive: ArchiveClient) => Promise<number>,
): Promise<number> {
  await locateArchive(session)
  const { archiveUrl, otherArchives: others, token, timeoutMs } = session
  if (archiveUrl === null)
    throw new Error('the cluster lists no trace archive, or does not respond: pass --archive')
  const archive = new ArchiveClient({ url: archiveUrl, others, token, timeoutMs })
  try {
    return await work(archive)
  } finally {
    await archive.close()
  }
}

function showFound<T extends object>(
  session: Session,
  found: Found<T>,
  text: (value: T) => string,
): number {
  if (found.type !== 'found') return reportArchiveFailure(session, found)
  show(session, found.value, session.isJson ? '' : text(found.value))
  return CODE.ok
}

export function reportArchiveFailure(
  session: Session,
  found: Exclude<Found<unknown>, { type: 'found' }>,
): number {
  const { reason } = found
  if (session.isJson)
    say(JSON.stringify({ code: found.type === 'failed' ? found.code : 'absent', detail: reason }))
  else say(`shardctl: ${reason} (${session.archiveUrl}; --archive names another)`)
  if (found.type === 'absent') return CODE.notMet
  return found.code === 'refused' ? CODE.refused : CODE.unavailable
}

/** Reports that the archive lacks an item; under `--json`, in the shape of a failure. */
function reportAbsent(session: Session, detail: string): number {
  say(session.isJson ? JSON.stringify({ code: 'absent', detail }) : detail)
  return CODE.notMet
}

/** The terminal's width; undefined if the output is not a terminal. */
function width(): number | undefined {
  return invocation().stdout.isTTY ? invocation().stdout.columns : undefined
}
