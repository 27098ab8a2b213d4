// Runs a node's snapshot reads (shardkv/snapshot/reader.ts) over its gateway, within the node's
// limits on their number and memory, and turns their failures into problems.

import { randomUUID } from 'node:crypto'
import {
  SNAPSHOT_BYTES_MAX,
  SNAPSHOT_KEYS_MAX,
  SNAPSHOT_NODE_BYTES_MAX,
  SNAPSHOT_READS_MAX,
} from '../../base/limits.ts'
import { machineProblem } from '../../base/machine-problem.ts'
import { arrange } from '../../shardkv/kv/list-order.ts'
import type { Selection } from '../../shardkv/snapshot/protocol.ts'
import {
  type Snapshot,
  type SnapshotOutcome,
  type SnapshotPort,
  SnapshotReader,
} from '../../shardkv/snapshot/reader.ts'
import type { RoutingOptions } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { entriesBytes, NO_ROOM, type Reservation } from '../responses/reservation.ts'
import { lostProblem, type Page, type PageRequest } from './key-pages.ts'
import { type KvRoutesOptions, replyProblem } from './kv-replies.ts'

const NOT_APPLIED = { outcome: 'not_applied' } as const
const TOO_LARGE =
  `a snapshot is limited to ${SNAPSHOT_KEYS_MAX} keys and ${SNAPSHOT_BYTES_MAX >> 20} MiB: ` +
  'select fewer keys, or use a backup (shardctl backup)'

/** The running reads of a process. */
export class SnapshotBudget {
  /** Each read, with the size of its copies. */
  readonly sizes = new Map<string, number>()
  bytes = 0
}

export class SnapshotReads {
  private readonly options: KvRoutesOptions
  private readonly budget: SnapshotBudget

  constructor(options: KvRoutesOptions, budget: SnapshotBudget) {
    this.options = options
    this.budget = budget
  }

  /** Reads the whole range, and returns its first `limit` keys and folders. */
  async page(
    request: PageRequest,
    routing: RoutingOptions,
    reservation: Reservation,
  ): Promise<Page | Problem> {
    const { from, to, prefix, hasValues, limit, shard = null } = request
    const selection = { type: 'range', from, to, prefix, shard, hasValues } as const
    const snapshot = await this.readWithin(reservation, selection, routing)
    if (isProblem(snapshot)) return snapshot
    if (snapshot.lost.length > 0 && !request.skipsLost) return lostProblem(snapshot.lost)
    const all = arrange(snapshot.entries, request)
    const entries = all.slice(0, limit)
    return { entries, next: all.length > limit ? (entries.at(-1)?.key ?? null) : null }
  }

  /** Like `read`, but counts the result in the node's budget for responses. */
  async readWithin(
    reservation: Reservation,
    selection: Selection,
    routing: RoutingOptions,
  ): Promise<Snapshot | Problem> {
    const snapshot = await reservation.read({
      deadlineMs: routing.deadlineMs,
      attempt: deadlineMs => this.read(selection, { ...routing, deadlineMs }),
      bytesOf: result => (isProblem(result) ? 0 : entriesBytes(result.entries)),
    })
    return snapshot ?? NO_ROOM
  }

  async read(selection: Selection, routing: RoutingOptions): Promise<Snapshot | Problem> {
    const shards = this.shardsOf(selection)
    if (isProblem(shards)) return shards
    if (this.budget.sizes.size >= SNAPSHOT_READS_MAX) {
      return problem('overloaded', 'too many snapshot reads are running', NOT_APPLIED)
    }
    const reader = randomUUID()
    this.resize(reader, 0)
    try {
      const { deadlineMs: timeoutMs, retryMs } = routing
      const query = { reader, selection, shards, timeoutMs, retryMs }
      const outcome = await new Promise<SnapshotOutcome>((resolve, reject) => {
        new SnapshotReader(query, this.portOf(reader, routing, reject), resolve).start()
      })
      return outcome.type === 'read' ? outcome : this.problemOf(outcome)
    } finally {
      this.resize(reader, 0)
      this.budget.sizes.delete(reader)
    }
  }

  private shardsOf(selection: Selection): readonly number[] | Problem {
    const { cluster, status, describe } = this.options
    const { shards: count, gids } = cluster()
    if (gids.length === 0) {
      return problem('no-group', machineProblem(status()) ?? 'no group has joined', NOT_APPLIED)
    }
    if (selection.type === 'keys') {
      return [...new Set(selection.keys.map(([key]) => describe(key).shard))]
    }
    if (selection.shard === null) return Array.from({ length: count }, (_, shard) => shard)
    if (selection.shard < count) return [selection.shard]
    return problem('bad-request', `shard must be 0 to ${count - 1}`)
  }

  private portOf(
    reader: string,
    routing: RoutingOptions,
    onFault: (error: unknown) => void,
  ): SnapshotPort {
    const retriesEndAt = performance.now() + (routing.retryMs ?? Number.POSITIVE_INFINITY)
    return {
      call: (request, deadlineMs, done) => {
        const retryMs = retriesEndAt - performance.now()
        this.options.gateway
          .call(request, { ...routing, deadlineMs, retryMs, isDirect: false })
          .then(({ reply }) => done(reply))
          .catch(onFault)
      },
      after: (ms, run) => {
        const timer = setTimeout(run, Math.ceil(ms))
        return () => clearTimeout(timer)
      },
      nowMs: () => performance.now(),
      groupsOf: (shards, isWide) => this.groupsOf(shards, isWide),
      reserve: bytes => this.budget.sizes.has(reader) && this.resize(reader, bytes),
    }
  }

  private groupsOf(shards: readonly number[], isWide: boolean): readonly number[] {
    const { gids, owners, sourceOf } = this.options.cluster()
    if (!isWide && owners !== undefined) return shards.flatMap(shard => owners[shard] || [])
    return [...gids, ...shards.flatMap(shard => sourceOf?.(shard) ?? [])]
  }

  /** Returns whether the process's reads still fit into their memory. */
  private resize(reader: string, bytes: number): boolean {
    this.budget.bytes += bytes - (this.budget.sizes.get(reader) ?? 0)
    this.budget.sizes.set(reader, bytes)
    return this.budget.bytes <= SNAPSHOT_NODE_BYTES_MAX
  }

  private problemOf(outcome: Exclude<SnapshotOutcome, Snapshot>): Problem {
    if (outcome.type === 'tooLarge') return problem('too-large', TOO_LARGE, NOT_APPLIED)
    if (outcome.type === 'refused') {
      const location = this.options.describe('')
      return replyProblem(outcome.reply, true, { isRead: true, isDirect: false, location })
    }
    const who =
      outcome.shard === null ? 'the groups' : `the group that serves shard ${outcome.shard}`
    return problem('timeout', `${who} did not respond in time`, NOT_APPLIED)
  }
}
