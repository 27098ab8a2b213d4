// Reduces spans to the claims that the audit checks. Any exporter can send spans, so a span with a
// missing or malformed field is ignored.

import * as z from 'zod'
import type { AttributeList, OtlpSpan } from '../../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, EVENT, instanceTraceId, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { eventsOf } from '../instance-events.ts'

export type Source = {
  readonly gid: number
  readonly node: string
  readonly traceId: string
  readonly spanId: string
}

const whole = z.int().min(0)
const text = z.string().max(512)
const configuration = z.object({ log: text, config: whole, digest: z.string().max(64) })

/** The span attributes that each type of claim needs. Field names are keys of ATTR. */
const FIELDS = {
  configuration,
  ownership: configuration.extend({
    ballot: text,
    sequence: whole,
    stamp: text,
    slot: whole,
    shardCount: whole,
  }),
  comparison: z.object({
    log: text,
    slot: whole,
    comparisons: whole,
    compared: text,
    different: text.optional(),
    outcome: z.enum(['ok', 'differs']),
  }),
  checksum: z.object({
    config: whole,
    shard: whole,
    to: whole,
    sourceChecksum: whole,
    destinationChecksum: whole,
  }),
  handoff: z.object({
    config: whole,
    shard: whole,
    side: z.literal('giver'),
    outcome: z.literal('ok'),
  }),
}

type Claim<Type extends keyof typeof FIELDS> = Source &
  z.infer<(typeof FIELDS)[Type]> & { readonly type: Type }

/**
 * A run of consecutive decided slots of one log. `logId` is the gid plus the prefix that the trace
 * ids of that log's instances share.
 */
type Decisions = {
  readonly type: 'decisions'
  readonly gid: number
  readonly logId: string
  /** Whether the spans name the voters, so that the quorums could be checked. */
  readonly isVerified: boolean
  readonly from: number
  to: number
}

export type Evidence =
  | Decisions
  | (Source & {
      readonly type: 'minority'
      readonly slot: number
      readonly voters: readonly number[]
      readonly acceptors: readonly number[]
    })
  /**
   * A leader's report of the shards that its group serves. `kept` lists those served without a
   * break since its previous report, and `fresh` the others.
   */
  | (Claim<'ownership'> & Readonly<Record<'logId' | 'kept' | 'fresh', string>>)
  | Claim<'configuration'>
  | (Claim<'comparison'> & { readonly logId: string })
  | Claim<'checksum'>
  | Claim<'handoff'>

export type EvidenceOf<Type extends Evidence['type']> = Extract<Evidence, { type: Type }>

const VOTERS = /^\d{1,6}(?:, \d{1,6}){0,63}$/
const FIELD_NAMES = new Map<unknown, string>(Object.entries(ATTR).map(([key, name]) => [name, key]))

export function evidenceIn(spans: readonly OtlpSpan[]): readonly Evidence[] {
  const found: Evidence[] = []
  for (const span of spans) {
    const { gid } = span.author
    if (gid === null) continue
    if (span.name === SPAN.instance) addDecision(found, span, gid)
    const claim = claimOf(span, gid)
    if (claim !== null) found.push(claim)
  }
  return found
}

/**
 * Checks an instance's quorum, and adds its slot to the last run of decisions. This runs in the
 * writer thread, so that only ranges of slots are posted to the main thread.
 */
function addDecision(found: Evidence[], span: OtlpSpan, gid: number): void {
  const { attributes } = span
  const slot = attribute(attributes, ATTR.slot)
  if (typeof slot !== 'number' || !Number.isSafeInteger(slot) || slot < 1) return
  if (attribute(attributes, ATTR.outcome) !== 'ok') return
  // Skip a slot that this leader only learned: another leader counted the votes and traced them.
  if (attribute(attributes, ATTR.reason) === 'learned') return
  const votes = votesOf(span)
  const [logId, isVerified] = [logIdOf(gid, span.traceId), votes !== null]
  const last = found.at(-1)
  const isNext = last?.type === 'decisions' && last.logId === logId && last.to === slot - 1
  if (isNext && last.isVerified === isVerified) last.to = slot
  else found.push({ type: 'decisions', gid, logId, isVerified, from: slot, to: slot })
  if (votes === null) return
  const counted = votes.voters.filter(voter => votes.acceptors.includes(voter))
  if (counted.length * 2 > votes.voters.length) return
  found.push({ type: 'minority', ...sourceOf(span, gid), slot, ...votes })
}

/**
 * Returns the voters and the replicas that had accepted by the time of the decision, or null if the
 * span lacks them. All times compared are from the leader's monotonic clock.
 */
function votesOf(span: OtlpSpan): { voters: number[]; acceptors: number[] } | null {
  const voters = attribute(span.attributes, ATTR.voters)
  if (typeof voters !== 'string' || !VOTERS.test(voters)) return null
  const events = eventsOf(span)
  const decided = events.find(({ name }) => name === EVENT.decided)
  if (decided === undefined) return null
  const acceptors = events
    .filter(({ name, atMicros }) => name === EVENT.accepted && atMicros <= decided.atMicros)
    .map(({ attributes }) => Number(attribute(attributes, ATTR.acceptor)))
  return { voters: voters.split(', ').map(Number), acceptors }
}

function claimOf(span: OtlpSpan, gid: number): Evidence | null {
  const read = <Type extends string, Fields>(type: Type, schema: z.ZodType<Fields>) => {
    const parsed = schema.safeParse(fieldsOf(span.attributes))
    return parsed.success ? { type, ...sourceOf(span, gid), ...parsed.data } : null
  }
  switch (span.name) {
    case SPAN.configuration:
      return read('configuration', FIELDS.configuration)
    case SPAN.comparison:
      return withLogId(read('comparison', FIELDS.comparison), span)
    case SPAN.checksum:
      return read('checksum', FIELDS.checksum)
    case SPAN.handoff:
      return read('handoff', FIELDS.handoff)
    case SPAN.ownership: {
      const report = withLogId(read('ownership', FIELDS.ownership), span)
      return report && { ...report, ...shardsOf(span) }
    }
    default:
      return null
  }
}

function withLogId<Fields extends { gid: number; log: string }>(
  claim: Fields | null,
  { author }: OtlpSpan,
): (Fields & { logId: string }) | null {
  if (claim === null) return null
  const log = { cluster: author.namespace, gid: claim.gid, formation: claim.log }
  return { ...claim, logId: logIdOf(claim.gid, instanceTraceId(log, 0)) }
}

function shardsOf({ events }: OtlpSpan): Record<'kept' | 'fresh', string> {
  const listed = (name: string): string =>
    events
      .filter(event => event.name === name)
      .map(event => attribute(event.attributes, ATTR.served))
      .join()
  return { kept: listed(EVENT.stillServes), fresh: listed(EVENT.serves) }
}

function logIdOf(gid: number, traceId: string): string {
  return `${gid}/${traceId.slice(0, 4)}`
}

function sourceOf({ author, traceId, spanId }: OtlpSpan, gid: number): Source {
  return { gid, node: author.node, traceId, spanId }
}

function fieldsOf(list: AttributeList): Record<string, unknown> {
  const fields: Record<string, unknown> = {}
  for (let at = 0; at < list.length; at += 2) fields[FIELD_NAMES.get(list[at]) ?? ''] = list[at + 1]
  return fields
}

function attribute(list: AttributeList, name: string): unknown {
  for (let at = 0; at < list.length; at += 2) if (list[at] === name) return list[at + 1]
  return undefined
}
