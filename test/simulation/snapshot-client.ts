// Snapshot reads in virtual time: the product's reader, over the simulated network. This file
// stands in only for a node's gateway, which finds each group's leader.

import type { Selection, SnapshotRequest } from '../../server/shardkv/snapshot/protocol.ts'
import {
  type SnapshotOutcome,
  type SnapshotPort,
  SnapshotReader,
} from '../../server/shardkv/snapshot/reader.ts'
import type { ShardkvReply } from '../../server/shardkv/wire/reply.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import type { Cluster } from './cluster.ts'

const ATTEMPT_MS = 250
const RETRY_MS = 20

export const ALL_KEYS = {
  type: 'range',
  from: '',
  to: '',
  prefix: '',
  shard: null,
  hasValues: true,
} as const

export function selectionOf(keys: readonly string[]): Selection {
  return { type: 'keys', keys: keys.map(key => [key, true]) }
}

export class SnapshotClient implements SnapshotPort {
  timeoutMs = 2_000
  /** Runs before each request, and may delay or drop it. */
  intercept = (_request: SnapshotRequest, send: () => void): unknown => send()
  private readonly cluster: Cluster
  private readonly place: number
  private readonly leaders = new Map<number, number>()
  private reads = 0

  constructor(cluster: Cluster, place = cluster.newPlace()) {
    this.cluster = cluster
    this.place = place
  }

  read(selection: Selection, done: (outcome: SnapshotOutcome) => void): void {
    const { shardCount } = this.cluster.options
    const shards =
      selection.type === 'keys'
        ? selection.keys.map(([key]) => shardOf(key, 'first-byte', shardCount))
        : Array.from({ length: shardCount }, (_, shard) => shard)
    const reader = `${this.place}.${++this.reads}`
    new SnapshotReader({ reader, selection, shards, timeoutMs: this.timeoutMs }, this, done).start()
  }

  call(request: SnapshotRequest, timeoutMs: number, done: (reply: ShardkvReply | null) => void) {
    const deadlineAt = this.nowMs() + timeoutMs
    this.intercept(request, () => this.attempt(request, deadlineAt, done))
  }

  private attempt(
    request: SnapshotRequest,
    deadlineAt: number,
    done: (reply: ShardkvReply | null) => void,
  ): void {
    const { cluster, leaders } = this
    const { gid } = request
    const replica = leaders.get(gid) ?? 0
    let isOver = false
    const end = (reply: ShardkvReply | null): void => {
      if (isOver) return
      isOver = true
      if (reply?.type === 'snapshot') return done(reply)
      const named = reply?.type === 'notLeader' ? reply.leader : null
      leaders.set(gid, named ?? (replica + 1) % cluster.group(gid).length)
      const isRetried = reply === null || reply.type === 'notLeader'
      if (!isRetried || this.nowMs() >= deadlineAt) return done(reply)
      this.after(RETRY_MS, () => this.attempt(request, deadlineAt, done))
    }
    this.after(ATTEMPT_MS, () => end(null))
    cluster.call(this.place, cluster.kv.get(`${gid}/${replica}`), request, end)
  }

  after(ms: number, run: () => void): () => void {
    let isCancelled = false
    this.cluster.world.after(ms * 1000, () => isCancelled || run())
    return () => {
      isCancelled = true
    }
  }

  groupsOf(shards: readonly number[], isWide: boolean): readonly number[] {
    if (isWide) return Array.from({ length: this.cluster.options.groups }, (_, index) => index + 1)
    const { configs } = this.cluster.shards
    const owners = configs.get(Math.max(...configs.keys()))?.shards ?? []
    return shards.map(shard => owners[shard] ?? 0).filter(gid => gid !== 0)
  }

  nowMs = (): number => this.cluster.world.now / 1000
  reserve = (): boolean => true
}
