// Refuses writes that add data below a prefix whose quota is used up. No group knows the size of a
// prefix, so each process that gets such writes measures it as `du` does, while they keep coming.
// The prefix can therefore exceed its quota by what is written between two measurements.

import { setTimeout as sleep } from 'node:timers/promises'
import { type ByteString, bytesOf as utf8Of } from '../../base/bytes.ts'
import { bytesText } from '../../base/bytes-text.ts'
import { prefixRange } from '../../base/store.ts'
import type { TenantLimits } from '../../base/tenant-limits.ts'
import { addsData } from '../../shardkv/kv/admission.ts'
import { bytesOf, type ShardkvRequest, type Write } from '../../shardkv/kv/operation.ts'
import type { KeyReply, ShardkvReply } from '../../shardkv/wire/reply.ts'
import type { Meters } from '../gate/meters.ts'
import type { KvRoutesOptions, ShardkvGateway } from '../routes/kv-replies.ts'
import { GroupPages } from './group-pages.ts'
import { Survey } from './survey.ts'

type Sources = Pick<KvRoutesOptions, 'gateway' | 'cluster'>
type KeyWrite = { readonly key: ByteString; readonly write: Write | null }

const SURVEY_MS = 10_000
/** Unless the prefix may have filled up, measurements pause for this time and a multiple of the last. */
const PAUSE_MS_MIN = 500
const PAUSE_FACTOR = { near: 2, far: 10 }
/** Other processes write too, so a measurement of this age is repeated whatever was written here. */
const AGE_MS_MAX = 30_000
/** A measurement is also due once this part of the room that it has found may be used. */
const ROOM_PART = 1 / 16
/** How long a write waits for a measurement that decides about it. */
const WAIT_MS_MAX = 1_000

class Prefix {
  readonly bytes: ByteString
  quota = 0
  private readonly name: string
  /** Null before the first measurement. */
  private size: number | null = null
  /** What this process has admitted since the last measurement began. */
  private written = 0
  private measured = { at: Number.NEGATIVE_INFINITY, tookMs: 0, hasFailed: false }
  private measuring: Promise<void> | null = null

  constructor(name: string) {
    this.name = name
    this.bytes = utf8Of(name)
  }

  get refusal(): KeyReply | null {
    if ((this.size ?? 0) < this.quota) return null
    const quota = `the prefix ${JSON.stringify(this.name)} has reached its quota of ${bytesText(this.quota)}`
    return { type: 'diskFull', quota: `${quota}: delete keys, or see shardctl limit list` }
  }

  onAdmitted(bytes: number): void {
    this.written += bytes
  }

  /** Measures if that is due. Returns the measurement if a write should wait for it. */
  refresh(sources: Sources): Promise<void> | null {
    const room = this.quota - (this.size ?? this.quota)
    const ageMs = performance.now() - this.measured.at
    const factor = this.written >= room ? PAUSE_FACTOR.near : PAUSE_FACTOR.far
    const isRested = ageMs >= Math.max(PAUSE_MS_MIN, factor * this.measured.tookMs)
    const isDue = isRested && (this.written >= ROOM_PART * room || ageMs >= AGE_MS_MAX)
    // While a group is down, waiting would only delay the writes to the others.
    const mayWait = !this.measured.hasFailed
    const mayBeFull = mayWait && this.written >= Math.max(room / 2, ROOM_PART * this.quota)
    if (isDue || mayBeFull) this.measuring ??= this.measure(sources)
    return mayBeFull || (mayWait && room <= 0) ? this.measuring : null
  }

  /** A measurement that fails leaves the last one in force. */
  private async measure(sources: Sources): Promise<void> {
    const startedAt = performance.now()
    const { bytes: prefix, written } = this
    // With this delimiter, which no key has, there are no folders to tell apart.
    const folders = { prefix, delimiter: '\xff' }
    const request = { ...prefixRange(prefix), limit: 1, folders }
    const result = await new Survey(new GroupPages(sources, SURVEY_MS), request).run()
    if (result !== null) {
      this.size = result.total.bytes
      this.written -= written
    }
    const at = performance.now()
    this.measured = { at, tookMs: at - startedAt, hasFailed: result === null }
    this.measuring = null
  }
}

/** The quotas of one process. */
export class PrefixQuotas {
  private limits: readonly TenantLimits[] = []
  private prefixes = new Map<string, Prefix>()

  /** The gateway, behind the quotas. */
  guard(sources: Sources, meters: Meters): ShardkvGateway {
    const { gateway } = sources
    const execute: ShardkvGateway['execute'] = (request, routing, onOutcome) => {
      if (meters.prefixes.length === 0) return gateway.execute(request, routing, onOutcome)
      const writes = writesOf(request)
      const prefixes = writes.map(write => this.prefixesOf(write, meters))
      const decide = (): void => {
        const refusal = refusalOf(request, writes, prefixes)
        if (refusal === null) gateway.execute(request, routing, onOutcome)
        else queueMicrotask(() => onOutcome(refusal, routing.mayHaveRun !== true, [], 0))
      }
      const awaited = [...new Set(prefixes.flat())].flatMap(one => one.refresh(sources) ?? [])
      if (awaited.length === 0) return decide()
      const waitMs = Math.min(WAIT_MS_MAX, routing.deadlineMs / 4)
      void Promise.race([Promise.all(awaited), sleep(waitMs, null, { ref: false })]).then(decide)
    }
    const call: ShardkvGateway['call'] = (request, routing) =>
      new Promise(resolve =>
        execute(request, routing, (reply, isDefinite, attempts, tries) =>
          resolve({ reply, isDefinite, attempts, tries }),
        ),
      )
    return { ...gateway, execute, call }
  }

  private prefixesOf({ key, write }: KeyWrite, { prefixes: limits }: Meters): readonly Prefix[] {
    if (limits !== this.limits) this.follow(limits)
    if (!addsData(write)) return []
    return [...this.prefixes.values()].filter(({ bytes }) => key.startsWith(bytes))
  }

  private follow(limits: readonly TenantLimits[]): void {
    const before = this.prefixes
    this.limits = limits
    this.prefixes = new Map()
    for (const { name, quota = Number.POSITIVE_INFINITY } of limits)
      this.prefixes.getOrInsert(name, before.get(name) ?? new Prefix(name)).quota = quota
  }
}

function writesOf(request: ShardkvRequest): readonly KeyWrite[] {
  if (request.type === 'write') return [request]
  if (request.type === 'writes') return request.writes
  return request.type === 'atomic' ? request.items : []
}

/** Null if the request is admitted, and then counted. The other writes of a batch are sent again alone. */
function refusalOf(
  { type }: ShardkvRequest,
  writes: readonly KeyWrite[],
  prefixes: readonly (readonly Prefix[])[],
): ShardkvReply | null {
  const refusals = prefixes.map(own => own.find(one => one.refusal !== null)?.refusal ?? null)
  const first = refusals.find(one => one !== null)
  if (first !== undefined && type !== 'writes') return first
  if (first !== undefined)
    return { type: 'each', replies: refusals.map(one => one ?? { type: 'overloaded' }) }
  for (const [at, { key, write }] of writes.entries())
    for (const prefix of prefixes[at] ?? [])
      prefix.onAdmitted(key.length + (write === null ? 0 : bytesOf(write).length))
  return null
}
