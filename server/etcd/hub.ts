// What all connections of a front share: the clients and feeds of its keyspaces, and its identity.

import { DEFAULT_KEYSPACE } from '../base/keyspace-rows.ts'
import { type Environment, KeyspaceClient } from '../client/keyspaces/keyspace-client.ts'
import type { Link } from '../client/keyspaces/link.ts'
import { describe } from '../process/lifecycle.ts'
import type { Log } from '../process/log.ts'
import type { Grant, Tokens } from './access.ts'
import { Counts } from './counts.ts'
import { type EtcdError, etcdErrorOf, ownError } from './errors.ts'
import { idOf } from './members.ts'
import { LEADERLESS_MS, type Outlet } from './stream.ts'
import { Usage } from './usage.ts'
import { Feed } from './watch/feed.ts'
import { WATCHERS_MAX } from './watch/watch-stream.ts'

export type HubOptions = {
  readonly link: Link
  readonly environment: Environment
  /** `open` serves the keyspace `default` without credentials. */
  readonly tokens: Tokens | 'open'
  /** The base URLs of all fronts, this one first. */
  readonly members: () => readonly string[]
  readonly log: Log
}

/** Clients of etcd refuse a response of another cluster, and Patroni a term that falls. */
const CLUSTER_ID = idOf('shardglass')
export const TERM = 1
/** The keyspaces that one check of health asks. */
const HEALTH_KEYSPACES_MAX = 8

export class Hub {
  readonly options: HubOptions
  readonly counts = new Counts()
  readonly usage: Usage
  readonly watcherRoom = { left: WATCHERS_MAX }
  readonly streams = new Set<Pick<Outlet<never>, 'end'>>()
  /** By keyspace id and token name. */
  private readonly clients = new Map<string, KeyspaceClient>()
  private readonly feeds = new Map<number, Feed>()
  private health: Promise<boolean> | null = null
  private ownId: bigint | null = null

  constructor(options: HubOptions) {
    this.options = options
    this.usage = new Usage(options.environment)
  }

  /** Every response has it, and `members` may look at a file, so it is found only once. */
  get memberId(): bigint {
    if (this.ownId === null) {
      const [url = ''] = this.options.members()
      this.ownId = idOf(url && new URL(url).origin)
    }
    return this.ownId
  }

  /** Completes the header of a response. */
  stamped<Response extends { readonly header?: object | null }>(response: Response): Response {
    const identity = { cluster_id: CLUSTER_ID, member_id: this.memberId, raft_term: TERM }
    return { ...response, header: Object.assign(identity, response.header) }
  }

  clientOf({ keyspace, tokenName }: Grant): KeyspaceClient {
    const name = `${keyspace.id} ${tokenName}`
    const { link, environment } = this.options
    const client =
      this.clients.get(name) ??
      new KeyspaceClient({ ...keyspace, caller: tokenName, link, environment })
    this.clients.set(name, client)
    return client
  }

  feedOf({ keyspace }: Grant): Feed {
    const feed =
      this.feeds.get(keyspace.id) ?? new Feed(this.clientOf({ keyspace, tokenName: null }))
    this.feeds.set(keyspace.id, feed)
    return feed
  }

  /** Whether any keyspace responds. One group that is down must not take all fronts out of service. */
  isHealthy(): Promise<boolean> {
    const deadlineAt = this.options.environment.nowMs() + LEADERLESS_MS
    const ids = new Set([DEFAULT_KEYSPACE.id, ...[...this.clients.values()].map(({ id }) => id)])
    const probe = (id: number): Promise<unknown> =>
      this.clientOf({ keyspace: { id, name: '' }, tokenName: null }).call(
        { type: 'status' },
        { deadlineAt },
      )
    this.health ??= Promise.any([...ids].slice(0, HEALTH_KEYSPACES_MAX).map(probe))
      .then(Boolean, () => false)
      .finally(() => {
        this.health = null
      })
    return this.health
  }

  readonly toError = (error: unknown): EtcdError => {
    const known = etcdErrorOf(error)
    if (known !== null) return known
    this.options.log('error', 'a call failed unexpectedly', { error: describe(error) })
    return ownError('internal', "a call failed unexpectedly: see the front's log")
  }
}
