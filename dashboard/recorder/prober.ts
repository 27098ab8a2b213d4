// Reads through every group as a client would, so that an outage counts even if no node is left to
// report it. A probe is a linearizable read of an absent key: it needs a quorum and writes nothing.

import { probeKeyIn, shardOfKey } from '../../ops/cluster-state/key-shards.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { TlsError } from '../../server/client/connection/tls-error.ts'
import { readProblem } from '../../server/client/problem.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import type { GroupView } from '../model/groups.ts'
import type { HostBatches } from '../model/host-batches.ts'
import { isResponding } from '../model/node-status.ts'

export type Probe = {
  readonly at: number
  /**
   * The probe's duration. Null for the shardmasters, whose probe is the dashboard's regular query
   * of the configuration.
   */
  readonly ms: number | null
  readonly error: string | null
  readonly failingSince: number | null
  readonly counts: { readonly ok: number; readonly failed: number }
}

/** The outcome of one probe; null if it says nothing about the group, as with a rejected token. */
type Result = Pick<Probe, 'ms' | 'error'> | null

/** The minimum time between probes. It is under 5 s because the 5 s polls can come a bit early. */
const INTERVAL_MS = 4_500
/**
 * The deadline given to one replica, which forwards and retries by itself. It is long enough for an
 * election.
 */
const DEADLINE_MS = 2_000
/** Extra time after the deadline for the response to arrive. */
const RESPONSE_MS = 500
/** No further replica is tried after this time. */
const FAILOVER_MS = 3_000
const STALE_MS = 30_000
const FORBIDDEN_RETRY_MS = 600_000
const TOKEN_REJECTED = new Set([401, 403, 429])

export class Prober {
  private readonly connections: Pick<HostBatches, 'exchange'>
  private readonly nowMs: () => number
  private readonly latest = new Map<number, Probe>()
  private readonly keys = new Map<number, string>()
  private readonly running = new Set<number>()
  private forbidden: { readonly token: string; readonly at: number } | null = null
  private startedAt = Number.NEGATIVE_INFINITY

  constructor(connections: Pick<HostBatches, 'exchange'>, nowMs: () => number) {
    this.connections = connections
    this.nowMs = nowMs
  }

  /**
   * The latest probe of each group, by gid. Empty once probing has stopped, for example for lack of
   * a token, so that old results are not taken for new ones.
   */
  get results(): ReadonlyMap<number, Probe> {
    return this.nowMs() - this.startedAt > STALE_MS ? new Map() : this.latest
  }

  /** Drops all results, so that a standby raises no alert with them. */
  forget(): void {
    this.latest.clear()
    this.startedAt = Number.NEGATIVE_INFINITY
  }

  /** Probes all groups if the interval has passed. */
  async probe(view: ClusterView, groups: readonly GroupView[], token: string): Promise<void> {
    const at = this.nowMs()
    if (Math.abs(at - this.startedAt) < INTERVAL_MS) return
    this.startedAt = at
    const gids = new Set(groups.map(({ gid }) => gid))
    for (const gid of this.latest.keys()) if (!gids.has(gid)) this.note(gid, at, null)
    const idle = groups.filter(({ gid }) => !this.running.has(gid))
    await Promise.all(
      idle.map(async group => {
        const { gid } = group
        if (gid === 0) return this.note(gid, at, shardmasterResult(view))
        const key = view.config === null ? null : this.keyFor(group, view.config)
        if (key === null || this.isForbidden(token)) return this.note(gid, at, null)
        this.running.add(gid)
        this.note(
          gid,
          at,
          await this.read(group, key, token).finally(() => this.running.delete(gid)),
        )
      }),
    )
  }

  /**
   * Chooses a key to read in the group. Prefers a shard that is being served, because a moving or
   * lost shard is reported separately.
   */
  private keyFor({ gid, held, assigned }: GroupView, config: ConfigView): string | null {
    const served = held
      .filter(
        ({ phase, isLost, shard }) =>
          phase === 'serving' && !isLost && config.shards[shard] === gid,
      )
      .map(({ shard }) => shard)
    const shards = new Set(served.length > 0 ? served : assigned)
    const known = this.keys.get(gid)
    if (known !== undefined && shards.has(shardOfKey(known, config))) return known
    const key = probeKeyIn(shards, config)
    if (key !== null) this.keys.set(gid, key)
    return key
  }

  private async read({ leader, replicas }: GroupView, key: string, token: string): Promise<Result> {
    const headers = { authorization: `Bearer ${token}`, 'shardglass-timeout-ms': `${DEADLINE_MS}` }
    const request = {
      method: 'GET',
      path: `/v1/kv?key=${encodeURIComponent(key)}`,
      headers,
    } as const
    let startedAt = performance.now()
    const elapsed = (): number => performance.now() - startedAt
    let error = 'no replica responded'
    let isRejected = false
    for (const { url } of new Set([
      ...(leader ? [leader] : []),
      ...replicas.filter(isResponding),
      ...replicas,
    ])) {
      if (elapsed() > FAILOVER_MS) break
      const response = await this.connections.exchange(url, request, {
        timeoutMs: DEADLINE_MS + RESPONSE_MS,
      })
      // A slow group in the same batch says nothing about this one.
      startedAt += response.heldMs ?? 0
      if (response.type === 'failed') {
        if (response.cause instanceof TlsError) error = response.cause.message
        continue
      }
      const problem = response.status === 200 ? null : readProblem(response.status, response.body)
      if (problem === null || problem.code === 'no-such-key') return { ms: elapsed(), error: null }
      if (response.status === 403) this.forbidden = { token, at: this.nowMs() }
      isRejected ||= TOKEN_REJECTED.has(response.status)
      error = problem.detail
    }
    return isRejected ? null : { ms: elapsed(), error }
  }

  /** A token that may not read keys is rarely tried again: it would show as a refused client. */
  private isForbidden(token: string): boolean {
    return this.forbidden?.token === token && this.nowMs() - this.forbidden.at < FORBIDDEN_RETRY_MS
  }

  private note(gid: number, at: number, result: Result): void {
    if (result === null) {
      this.latest.delete(gid)
      this.keys.delete(gid)
      return
    }
    const before = this.latest.get(gid)
    const counts = { ok: 0, failed: 0, ...before?.counts }
    counts[result.error === null ? 'ok' : 'failed'] += 1
    const failingSince = result.error === null ? null : (before?.failingSince ?? at)
    this.latest.set(gid, { at, ...result, failingSince, counts })
  }
}

function shardmasterResult({ config, configError, nodes }: ClusterView): Result {
  if (configError === null) return { ms: null, error: null }
  // Until a group is known to have joined, the cluster may be starting. The findings tell.
  return !config?.num || nodes.some(node => node.rejectsToken)
    ? null
    : { ms: null, error: 'no shardmaster returned the configuration' }
}
