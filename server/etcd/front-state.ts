// What all connections of a front share: the clients and feeds of its keyspaces, and its identity.

import { DEFAULT_KEYSPACE } from '../base/keyspace-rows.ts'
import {
  type Environment,
  type FinalResult,
  KeyspaceClient,
} from '../client/keyspaces/keyspace-client.ts'
import type { Link } from '../client/keyspaces/link.ts'
import type { ActRecorder } from '../http/acts/recorder.ts'
import { type Meter, Meters } from '../http/gate/meters.ts'
import { machineMemory } from '../process/cgroup.ts'
import { describe } from '../process/lifecycle.ts'
import type { Log } from '../process/log.ts'
import type { Grant, KeyspaceName, Tokens } from './access.ts'
import { Counts } from './counts.ts'
import { ERRORS, type EtcdError, etcdErrorOf, ownError } from './errors.ts'
import { ETCD_VERSION } from './front-flags.ts'
import { idOf } from './members.ts'
import { KeyspaceMetrics } from './metrics.ts'
import { RecentStatuses } from './recent-statuses.ts'
import { Budget } from './shares/budget.ts'
import { LEADERLESS_MS, type Outlet } from './stream.ts'
import { Usage } from './usage.ts'
import { Feed } from './watch/feed.ts'

export type FrontStateOptions = {
  readonly link: Link
  readonly environment: Environment
  /** `open` serves the keyspace `default` without credentials. */
  readonly tokens: Tokens | 'open'
  /** The base URLs of all fronts, this one first. */
  readonly members: () => readonly string[]
  /** The aliases to list as members to a client that came by this one. Default: only itself. */
  readonly siblingsOf?: (host: string) => readonly string[]
  /** The version of etcd to report. */
  readonly version?: string
  /** The memory of which the front's budget is a part. Default: the machine's. */
  readonly memoryBytes?: number
  /** Gets the snapshots, for the audit log. */
  readonly acts?: ActRecorder
  readonly log: Log
}

type Granted = { readonly client: KeyspaceClient; readonly hash: Grant['hash'] }

const CLUSTER_ID_BASE = idOf('shardglass')
/** Patroni refuses a term that falls. */
export const TERM = 1
/** The keyspaces that one check of health asks. */
const HEALTH_KEYSPACES_MAX = 8

export class FrontState {
  readonly options: FrontStateOptions
  readonly version: string
  readonly counts = new Counts()
  readonly statuses = new RecentStatuses()
  readonly usage: Usage
  readonly budget: Budget
  readonly streams = new Set<Pick<Outlet<never>, 'end'>>()
  /** By keyspace id and token name. */
  private readonly clients = new Map<string, Granted>()
  private readonly feeds = new Map<number, Feed>()
  private readonly metrics = new Map<number, KeyspaceMetrics>()
  private readonly meters: Meters
  private readonly stopForgetting: (() => void) | null
  /** The probes in progress, by keyspace id. */
  private readonly probes = new Map<number, Promise<FinalResult | null>>()
  private ownId: bigint | null = null

  constructor(options: FrontStateOptions) {
    this.options = options
    this.version = options.version ?? ETCD_VERSION
    this.usage = new Usage(options.environment)
    const { tokens, environment, memoryBytes = machineMemory() } = options
    this.budget = new Budget(memoryBytes, environment)
    this.meters = (tokens !== 'open' && tokens.meters) || new Meters()
    this.stopForgetting = tokens === 'open' ? null : tokens.onChange(() => this.forgetEnded(tokens))
  }

  close(): void {
    this.stopForgetting?.()
    for (const stream of [...this.streams]) stream.end(ERRORS.stopped)
  }

  /** Every response has it, and `members` may look at a file, so it is found only once. */
  get memberId(): bigint {
    if (this.ownId === null) {
      const [url = ''] = this.options.members()
      this.ownId = idOf(url && new URL(url).origin)
    }
    return this.ownId
  }

  /**
   * Completes the header of a response. Without credentials there is no keyspace, and so no cluster
   * id: Patroni, which compares the ids of its calls, passes over a missing one.
   */
  stamped(response: object, grant: Grant | null): object {
    const revision = revisionOf(response)
    const cluster_id = grant === null ? 0n : clusterIdOf(grant.keyspace)
    const header = { cluster_id, member_id: this.memberId, revision, raft_term: TERM }
    return { ...response, header }
  }

  /**
   * Streams that need a leader have a client of their own. A queued call waits for the batches in
   * flight, and those of other callers wait for a lost group far longer than LEADERLESS_MS.
   */
  clientOf({ keyspace, tokenName, hash }: Grant, needsLeader = false): KeyspaceClient {
    const name = `${keyspace.id} ${tokenName}${needsLeader ? ' leader' : ''}`
    const known = this.clients.get(name)
    if (known !== undefined) return known.client
    const client = this.newClient(keyspace, tokenName)
    this.clients.set(name, { client, hash })
    return client
  }

  feedOf(grant: Grant): Feed {
    const { keyspace } = grant
    const create = (): Feed => new Feed(this.newClient(keyspace, null), this.budget.shareOf(grant))
    return this.feeds.getOrInsertComputed(keyspace.id, create)
  }

  metricsOf({ keyspace }: Grant): KeyspaceMetrics {
    return this.metrics.getOrInsertComputed(keyspace.id, () => new KeyspaceMetrics())
  }

  metersOf({ tokenName, keyspace }: Grant): readonly Meter[] {
    if (tokenName === null) return []
    return [this.meters.of('token', tokenName), this.meters.of('keyspace', keyspace.name)]
  }

  /**
   * Whether the keyspace responds. Without a grant any keyspace counts, since one group that is down
   * must not take all fronts out of service.
   */
  isHealthy(grant: Grant | null): Promise<boolean> {
    if (grant !== null) return this.responds(grant.keyspace.id)
    const { tokens } = this.options
    // Behind a load balancer, a front gets no client before it is healthy.
    const granted = tokens === 'open' ? [] : (tokens.keyspaceIds?.() ?? [])
    const ids = [...new Set([DEFAULT_KEYSPACE.id, ...this.usedIds(), ...granted])]
    const checks = ids
      .slice(0, HEALTH_KEYSPACES_MAX)
      .map(async id => (await this.responds(id)) || Promise.reject())
    return Promise.any(checks).catch(() => false)
  }

  private async responds(id: number): Promise<boolean> {
    return (await this.probe(id)) !== null
  }

  /** Asks for a keyspace's status, past the queues of its calls. Null if no leader responds. */
  probe(id: number): Promise<FinalResult | null> {
    return this.probes.getOrInsertComputed(id, () => {
      const deadlineAt = this.options.environment.nowMs() + LEADERLESS_MS
      return this.newClient({ id, name: '' }, null)
        .call({ type: 'status' }, { deadlineAt, withoutLeader: 'failAtOnce' })
        .catch(() => null)
        .finally(() => this.probes.delete(id))
    })
  }

  readonly toError = (error: unknown): EtcdError => {
    const known = etcdErrorOf(error)
    if (known !== null) return known
    this.options.log('error', 'a call failed unexpectedly', { error: describe(error) })
    return ownError('internal', "a call failed unexpectedly: see the front's log")
  }

  private newClient(keyspace: KeyspaceName, caller: string | null): KeyspaceClient {
    const { link, environment } = this.options
    return new KeyspaceClient({ ...keyspace, caller, link, environment })
  }

  private usedIds(): ReadonlySet<number> {
    return new Set([...this.clients.values()].map(({ client }) => client.id))
  }

  /** Tokens and keyspaces come and go for as long as a front runs. */
  private forgetEnded(tokens: Tokens): void {
    this.statuses.clear()
    for (const [name, { hash }] of this.clients)
      if (hash !== null && tokens.byHash(hash) === undefined) this.clients.delete(name)
    const used = this.usedIds()
    for (const id of this.feeds.keys()) if (!used.has(id)) this.feeds.delete(id)
    // The counters outlast a rotation of the token, whose successor may not have called yet.
    const granted = new Set(tokens.keyspaceIds?.() ?? used)
    for (const id of this.metrics.keys()) if (!granted.has(id)) this.metrics.delete(id)
    this.budget.forget({
      keyspace: id => !granted.has(id) && !used.has(id),
      token: hash => tokens.byHash(hash) === undefined,
    })
  }
}

export function revisionOf(response: object): number | undefined {
  return (response as { readonly header?: { revision?: number } | null }).header?.revision
}

/**
 * A keyspace keeps its id through moves and restores, so all fronts agree without asking. The shift
 * keeps the ids apart for clients that hold them in a double.
 */
function clusterIdOf({ id }: KeyspaceName): bigint {
  return CLUSTER_ID_BASE ^ (BigInt(id) << 30n)
}
