// Follows the clients' locks from the writes that succeed at this leader. A lock is only a key, and
// the store records neither its age nor its writer. But Clerks and the HTTP routes use the same
// writes: a put-if-absent with a TTL takes a lock or joins its queue, a conditional touch renews,
// and a delete releases. A new leader starts empty, and learns from the next renewals.

import type { Requester } from '../../base/backend.ts'
import { type ByteString, textOf } from '../../base/bytes.ts'
import type { Event } from '../../base/contract.ts'
import { isHiddenEntry, QUEUE_INFIX } from '../../base/lock-entries.ts'
import { keyBytes } from '../../client/calls/operation.ts'
import { NAME_BYTES_MAX, queuePrefix } from '../../client/locks/keys.ts'
import { type ShardkvRequest, ttlOf, type WriteRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import { byUrgency, ELECTION_NAME, type LockRow, STUCK_LOCK } from './lock-report.ts'

/** The bound on holders, and that on waiters. At the bound, the half renewed longest ago is dropped. */
export const LEASES_MAX = 10_000
const WAITERS_NAMED_MAX = 10
/** A holder's loss goes unnoticed once so many later holders have let the same lock expire. */
const UNRELEASED_MAX = 4
const TERMS_MAX = 8
/** A waiter that gives up and is back within this time has waited throughout. */
const RETURN_MS = 5_000

type KeyWrite = Pick<WriteRequest, 'key' | 'write' | 'condition'>

/** A lock's key, or an entry of its queue. Times are ms on the monotonic clock. */
type Lease = {
  readonly key: ByteString
  readonly token: string | null
  readonly version: number
  readonly since: number
  readonly isAgeExact: boolean
  /** The latest tokens that had the key, oldest first. */
  readonly terms: readonly Pick<Lease, 'token' | 'since'>[]
  renewedAt: number | null
  expiresAt: number
  /** The versions of the key's latest holders that have not released it, oldest first. */
  readonly unreleased: number[]
  /** The latest waiters that gave up on this holder, and have not come back. */
  quitters?: Lease[]
}

export class LockActivity {
  /** Called with a token's name when it renews or releases a lock that has expired. */
  onLost: ((token: string) => void) | null = null
  /** A released lock stays as an expired lease, which tells when its queue last moved. */
  private readonly holders = new Map<ByteString, Lease>()
  private readonly waiters = new Map<ByteString, Lease>()
  private readonly shardOf: (key: ByteString) => number | null
  private readonly nowMs: () => number

  /** `shardOf` returns null for a key that this group does not serve. */
  constructor(shardOf: LockActivity['shardOf'], nowMs = () => performance.now()) {
    this.shardOf = shardOf
    this.nowMs = nowMs
  }

  /** Returns the listener for the request's reply, or null if the request concerns no lock. */
  observe(request: ShardkvRequest, requester?: Requester): ((reply: ShardkvReply) => void) | null {
    if (request.type === 'write' && this.isRelevant(request)) {
      return reply => this.onReply(request, reply, requester)
    }
    if (request.type !== 'writes' || !request.writes.some(this.isRelevant)) return null
    return reply => {
      if (reply.type !== 'each') return
      for (const [at, write] of request.writes.entries()) {
        if (this.isRelevant(write)) this.onReply(write, reply.replies[at], requester)
      }
    }
  }

  /** Forgets the locks whose writes another replica sees from now on. */
  onEvents(events: readonly Event[]): void {
    for (const { type } of events) {
      if (type !== 'leaderChanged' && type !== 'configSettled') continue
      for (const leases of [this.holders, this.waiters]) {
        for (const [id, { key }] of leases) {
          if (type === 'leaderChanged' || this.shardOf(key) === null) leases.delete(id)
        }
      }
    }
  }

  /** The token that held a lock for most of the last `ms`. `key` may be an entry of its queue. */
  holderOf(key: ByteString, ms: number): string | null {
    const id = isHiddenEntry(key, '') ? lockOf(key) : idOf(key)
    const now = this.nowMs()
    const terms = this.holders.get(id)?.terms ?? []
    const heldMs = new Map<string | null, number>()
    for (const [at, { token, since }] of terms.entries()) {
      const overlap = (terms[at + 1]?.since ?? now) - Math.max(since, now - ms)
      if (overlap >= 0) heldMs.set(token, (heldMs.get(token) ?? 0) + overlap)
    }
    return [...heldMs].sort(([, one], [, other]) => other - one)[0]?.[0] ?? null
  }

  /** The locks that have waiters, the most urgent first. Their keys are byte strings. */
  awaited(): readonly LockRow[] {
    return this.rows(this.queues()).filter(({ waiting }) => waiting > 0)
  }

  /** Also lists the locks that were renewed. A key that was only created with a TTL need not be one. */
  all(): readonly LockRow[] {
    const queues = this.queues()
    const now = this.nowMs()
    for (const [id, holder] of this.holders) {
      if (holder.renewedAt !== null && holder.expiresAt > now && !queues.has(id)) queues.set(id, [])
    }
    return this.rows(queues)
  }

  private readonly isRelevant = ({ key, write, condition }: KeyWrite): boolean => {
    if (write.op === 'put') return condition.type === 'ifAbsent' && ttlOf(write) > 0
    if (write.op === 'touch') return condition.type === 'ifVersion'
    return write.op === 'delete' && (this.waiters.has(key) || this.holders.has(idOf(key)))
  }

  private onReply(
    { key, write, condition }: KeyWrite,
    reply: ShardkvReply | null | undefined,
    requester?: Requester,
  ): void {
    const isMissed = reply?.type === 'conditionFailed' || reply?.type === 'noSuchKey'
    if (isMissed && condition.type === 'ifVersion') this.onMissed(key, condition.version, requester)
    // A replayed reply describes the past.
    if (reply?.type !== 'ok' || reply.isReplayed === true) return
    const now = this.nowMs()
    const isWaiter = isHiddenEntry(key, '')
    const leases = isWaiter ? this.waiters : this.holders
    const known = leases.get(isWaiter ? key : idOf(key))
    const expiresAt = now + ttlOf(write)
    const holder = isWaiter ? this.holders.get(lockOf(key)) : undefined
    if (write.op === 'delete' && known && holder && holder.since <= known.since)
      holder.quitters = [...quittersOf(holder, now), known].slice(-WAITERS_NAMED_MAX)
    if (write.op === 'delete' || known?.version === reply.version) {
      if (write.op === 'delete' && known?.unreleased.at(-1) === known?.version)
        known?.unreleased.pop()
      if (known !== undefined) Object.assign(known, { renewedAt: now, expiresAt })
      return
    }
    if (leases.size >= LEASES_MAX) dropHalf(leases, now)
    // Copy the key: it may be a slice of its request, and would keep the whole request alive.
    const copy = Buffer.from(key, 'latin1').toString('latin1')
    const isNew = write.op === 'put'
    const token = requester?.tokenName || null
    const terms = known?.terms ?? []
    const earlier = quittersOf(holder, now).find(one => one.token === token)
    if (holder && earlier) holder.quitters = quittersOf(holder, now).filter(one => one !== earlier)
    leases.set(isWaiter ? copy : idOf(copy), {
      key: copy,
      token,
      terms: known?.token === token ? terms : [...terms, { token, since: now }].slice(-TERMS_MAX),
      version: reply.version,
      since: earlier?.since ?? now,
      isAgeExact: isNew,
      renewedAt: isNew ? null : now,
      expiresAt,
      // A renewal at another version means that the key was rewritten, and has not expired.
      unreleased: [
        ...(known?.unreleased.filter(one => one !== known.version || isNew) ?? []),
        reply.version,
      ].slice(-UNRELEASED_MAX),
    })
  }

  private onMissed(key: ByteString, version: number, requester?: Requester): void {
    const lease = this.holders.get(idOf(key))
    if (lease === undefined || !lease.unreleased.includes(version)) return
    if (lease.version === version && lease.expiresAt > this.nowMs()) return
    lease.unreleased.splice(lease.unreleased.indexOf(version), 1)
    if (requester?.tokenName) this.onLost?.(requester.tokenName)
  }

  /** A lock's id → its waiters, the longest waiting first. Drops the entries that have ended. */
  private queues(): Map<ByteString, Lease[]> {
    const now = this.nowMs()
    const queues = new Map<ByteString, Lease[]>()
    for (const [key, waiter] of this.waiters) {
      const id = lockOf(key)
      const queue = queues.get(id) ?? []
      if (waiter.expiresAt > now) queue.push(waiter)
      if (waiter.expiresAt > now || quittersOf(this.holders.get(id), now).includes(waiter))
        queues.set(id, queue)
      else this.waiters.delete(key)
    }
    return queues
  }

  private rows(queues: ReadonlyMap<ByteString, readonly Lease[]>): readonly LockRow[] {
    return [...queues].flatMap(([id, queue]) => this.rowOf(id, queue) ?? []).sort(byUrgency)
  }

  private rowOf(id: ByteString, queue: readonly Lease[]): LockRow | null {
    const now = this.nowMs()
    const last = this.holders.get(id)
    const key = last?.key ?? id
    const shard = this.shardOf(queue[0]?.key ?? key)
    if (shard === null) return null
    const holder = last !== undefined && last.expiresAt > now ? last : null
    const since = holder?.since ?? Math.max(queue[0]?.since ?? now, last?.expiresAt ?? 0)
    const blocked = [...queue, ...quittersOf(last, now)].sort((a, b) => a.since - b.since)
    const blockedSince = Math.max(since, blocked[STUCK_LOCK.waiters - 1]?.since ?? now)
    const isStuck = now - blockedSince >= 1000 * STUCK_LOCK.seconds && !ELECTION_NAME.test(key)
    const waiters = isStuck ? blocked : queue
    return {
      key,
      shard,
      holder: holder?.token ?? null,
      version: holder?.version ?? null,
      heldSeconds: Math.round(now - since) / 1000,
      isAgeExact: holder?.isAgeExact ?? false,
      waiting: waiters.length,
      waiters: [...new Set(waiters.flatMap(({ token }) => token ?? []))].slice(
        0,
        WAITERS_NAMED_MAX,
      ),
      isStuck,
    }
  }
}

function quittersOf(holder: Lease | undefined, now: number): Lease[] {
  if (holder?.quitters === undefined || holder.expiresAt <= now) return []
  return holder.quitters.filter(({ expiresAt }) => now - expiresAt < RETURN_MS)
}

function lockOf(entry: ByteString): ByteString {
  return entry.slice(0, entry.lastIndexOf(QUEUE_INFIX))
}

/** A lock's name as the keys of its queue contain it: a very long one is shortened. */
function idOf(name: ByteString): ByteString {
  if (name.length <= NAME_BYTES_MAX) return name
  return keyBytes(queuePrefix(textOf(name))).slice(0, -QUEUE_INFIX.length)
}

/** Leases that have ended or were never renewed go first, so that they cannot displace real locks. */
function dropHalf(leases: Map<ByteString, Lease>, now: number): void {
  const rankOf = ({ renewedAt, expiresAt }: Lease): number =>
    expiresAt <= now ? -1 : (renewedAt ?? 0)
  const ranked = [...leases].sort(([, one], [, other]) => rankOf(one) - rankOf(other))
  for (const [id] of ranked.slice(0, LEASES_MAX / 2)) leases.delete(id)
}
