// Turns the spans of slow and failed requests into one explained row per client call.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import type { NodeView } from '../model/node-status.ts'
import { endOf, type TimelineEvent } from '../recorder/event-log.ts'
import { theGroup } from '../recorder/states.ts'
import { type Evidence, explain, failureOf, groupOf, mainCause, numberIn } from './explanation.ts'

export type RequestRow = {
  readonly traceId: string
  /** The start of the request, ms since 1970. */
  readonly at: number
  readonly micros: number
  readonly op: string
  readonly node: string
  readonly gid: number | null
  /** The number of keys in a batch or transaction. */
  readonly keys: number | null
  /** False if the span identifies only the shards, not the keys. */
  readonly hasKeyHashes: boolean
  readonly isFailed: boolean
  /** The explanation of where the time went. */
  readonly sentence: string
  /** The cause in `sentence`, and the time that it took. */
  readonly cause: string
  readonly causeTitle: string
  readonly causeMicros: number
  /** The name of the client's token; null if the span does not have it. */
  readonly token: string | null
  /** Set for an etcd call. */
  readonly keyspace?: string
  /** A link to the instance that decided the request, if the archive still has it. */
  readonly replay: string | null
  /** The finding about the request's group at that time. */
  readonly finding: string | null
}

export type RowSources = {
  readonly archive: Pick<ArchiveClient, 'instance' | 'trace'>
  readonly nodes: readonly NodeView[]
  /** Each shard's group in the current configuration. */
  readonly owners?: readonly number[] | undefined
  /** The hash of the key that was searched for. */
  readonly keyHash?: string | null
  readonly events: readonly TimelineEvent[]
  /** The spans of the request's own trace, which name the holder of a lock. */
  readonly spans?: readonly ArchivedSpan[]
}

/**
 * The attempts of one client call report the same start time, within this tolerance for network
 * delay and clock skew.
 */
export const SAME_START_MS = 2_000
/** The recorder sees an election or a finding up to this much later. */
const DETECTION_MS = 10_000

/**
 * Builds one row per client call. `served` holds further spans, which may include the successful
 * retries of failed requests.
 */
export function rowsOf(
  spans: readonly ArchivedSpan[],
  sources: RowSources,
  served: readonly ArchivedSpan[] = [],
): Promise<readonly RequestRow[]> {
  const all = [...spans, ...served]
  const calls = spans.flatMap(span => {
    const retries = hashesOf(span)
      .filter(hash => hash === (sources.keyHash ?? hash))
      .map(hash => lastRetryOf(span, hash, all))
    return retries.length === 0 ? [span] : retries
  })
  const distinct = new Map(calls.map(span => [span.spanId, span]))
  return Promise.all([...distinct.values()].map(async span => (await analyze(span, sources)).row))
}

/** Groups rows by cause: first the cause with most failures, then the one that cost most time. */
export function byCause(rows: readonly RequestRow[]): readonly [string, readonly RequestRow[]][] {
  const groups = Map.groupBy(rows, row => row.cause)
  const failures = (group: RequestRow[]): number => group.filter(row => row.isFailed).length
  const cost = (group: RequestRow[]): number => group.reduce((sum, row) => sum + row.causeMicros, 0)
  return [...groups].sort(
    ([, one], [, other]) => failures(other) - failures(one) || cost(other) - cost(one),
  )
}

function hashesOf({ attributes }: ArchivedSpan): readonly string[] {
  return (attributes[ATTR.keyHash] ?? attributes[ATTR.keyHashes])?.toString().split(',') ?? []
}

/**
 * The last retry of a failed request, or else the span itself. Retries are matched by key hash,
 * because a client regroups its operations from attempt to attempt.
 */
function lastRetryOf(span: ArchivedSpan, hash: string, all: readonly ArchivedSpan[]): ArchivedSpan {
  if (failureOf(span) === null) return span
  const endOfSpan = (one: ArchivedSpan): number => one.startMicros + one.durationMicros
  const isRetry = ({ attributes, startMicros }: ArchivedSpan): boolean =>
    ATTR.retried in attributes &&
    startMicros < endOfSpan(span) &&
    Math.abs(startMicros - span.startMicros) < 1000 * SAME_START_MS &&
    attributes[ATTR.readPath] === span.attributes[ATTR.readPath] &&
    String(attributes[ATTR.keyHash] ?? attributes[ATTR.keyHashes]).includes(hash)
  return all
    .filter(isRetry)
    .reduce((last, one) => (endOfSpan(one) > endOfSpan(last) ? one : last), span)
}

/** Explains one request from its related spans and the events of its time. */
export async function analyze(
  request: ArchivedSpan,
  { archive, nodes, owners, events, spans = [] }: RowSources,
): Promise<{ readonly row: RequestRow; readonly evidence: Evidence }> {
  const { attributes, traceId, node, durationMicros: micros, links } = request
  const at = request.startMicros / 1000
  const op = String(attributes[ATTR.op] ?? 'request')
  const gid = groupOf(request)
  const slot = ATTR.readPath in attributes ? null : numberIn(attributes, ATTR.decidedSlot)
  const [instance, transaction] = await Promise.all([
    gid === null || slot === null ? null : archive.instance(gid, slot),
    op === 'atomic' && links[0] !== undefined ? archive.trace(links[0].traceId) : null,
  ])
  const related = [instance, transaction].flatMap(found =>
    found?.type === 'found' ? found.value.spans : [],
  )
  // A transaction also waits for the groups of its other shards.
  const shards = op === 'atomic' ? (String(attributes[ATTR.shards]).match(/\d+/g) ?? []) : []
  const involved = new Set([gid, ...shards.map(shard => owners?.[Number(shard)])])
  const meanwhile = events.filter(
    event =>
      event.gids.some(one => involved.has(one)) &&
      endOf(event) >= at &&
      event.at <= at + micros / 1000 + DETECTION_MS,
  )
  const nameOf = (group: number, replica: number): string =>
    nodes.find(({ status }) => status?.gid === group && status.replica === replica)?.name ??
    `replica ${replica} of ${theGroup(group)}`
  // An election is noticed later during an outage, because polls then wait for timeouts.
  const lagMs = meanwhile.some(({ kind }) => kind === 'outage') ? 6 * DETECTION_MS : DETECTION_MS
  const hadElection = events.some(
    event =>
      event.kind === 'election' &&
      event.gids[0] === gid &&
      event.at >= at &&
      event.at <= at + micros / 1000 + lagMs,
  )
  const findings = meanwhile.filter(({ kind }) => kind === 'finding')
  const lockWaits = spans.filter(({ name }) => name === SPAN.lockWait)
  const evidence = { request, related: [...related, ...lockWaits], hadElection, nameOf }
  const { cause, micros: causeMicros } = mainCause(evidence)
  const row = {
    ...{ traceId, at, micros, op, node, gid, causeMicros },
    ...{ cause: cause.clause, causeTitle: cause.title },
    token: attributes[ATTR.token]?.toString() ?? null,
    ...(ATTR.keyspace in attributes && { keyspace: String(attributes[ATTR.keyspace]) }),
    keys: numberIn(attributes, ATTR.keys),
    hasKeyHashes: hashesOf(request).length > 0,
    isFailed: failureOf(request) !== null,
    sentence: explain(evidence),
    replay: instance?.type === 'found' ? `/groups/${gid}/instances/${slot}` : null,
    finding: (findings.find(({ level }) => level === 'bad') ?? findings.at(-1))?.text ?? null,
  }
  return { row, evidence }
}
