// Where the replicas of the cluster are, as one node knows it: as the configuration says of those that have
// moved, and otherwise as the node was told when it was started.

import type { Address } from '../../base/contract.ts'
import { jsonResponse, type Route } from '../../http/route.ts'
import { type Config, placesOf } from '../../shardmaster/config.ts'

export type AddressSources = {
  readonly cluster: string
  /** Its own group. */
  readonly gid: number
  /** Base URLs by replica id, '' where there is none: so are all lists here. */
  readonly peers: readonly string[]
  readonly shardmasters: readonly string[]
  /** Its replica id, if it is a shardmaster. */
  readonly shardmaster?: number
  /** The newest that it has; null before the first. */
  readonly config: () => Config | null
}

/** Of all groups, by the configuration of this number; −1: as somebody was told when it was started. */
export type Places = {
  readonly config: number
  readonly groups: Config['groups']
  /** Those of which a replica has moved, come or gone. Others are found as before, perhaps not where clients find them. */
  readonly moved: Config['groups']
  /** The replica id of the node that said so, if it is a shardmaster. */
  readonly shardmaster?: number
}

/** Its base URL by the configuration, and by this node's flags. */
export type MovedShardmaster = {
  readonly id: number
  readonly configured: string
  readonly given: string
}

/** Ids of the replicas that there are. */
export function idsIn(urls: readonly string[] | null): readonly number[] {
  return [...(urls ?? []).keys()].filter(id => urls?.[id] !== '')
}

export class Addresses {
  /** Those that respond only at their given address: fallback-addresses.ts. */
  fallbacks: readonly MovedShardmaster[] = []
  private readonly sources: AddressSources
  private heard: Places | null = null

  constructor(sources: AddressSources) {
    this.sources = sources
  }

  /** Of its own group, and of the shardmasters; null: of others the replica itself knows. */
  of(gid: number): readonly string[] | null {
    const urls = this.configured(gid)
    if (gid !== 0 || urls === null || this.fallbacks.length === 0) return urls
    return urls.map(
      (url, id) =>
        this.fallbacks.find(one => one.id === id && one.configured === url)?.given ?? url,
    )
  }

  movedShardmasters(): readonly MovedShardmaster[] {
    return (this.configured(0) ?? []).flatMap((configured, id) => {
      const given = this.sources.shardmasters[id]
      return given && configured && given !== configured ? [{ id, configured, given }] : []
    })
  }

  private configured(gid: number): readonly string[] | null {
    return this.movedSince(this.config, gid) ?? this.known(gid)
  }

  /** By what was heard; null: that is no newer than this configuration, or the group has not moved. */
  movedSince(config: number, gid: number): readonly string[] | null {
    const { heard } = this
    return heard !== null && heard.config > config ? (heard.moved[gid] ?? null) : null
  }

  /** Of a shardmaster that is to go, by this node's flags: it goes on voting until its successors do, which may be never. */
  leaverUrl({ gid, replica }: Address): string | null {
    const isOtherGroup = gid === 0 && this.sources.gid !== 0
    return (isOtherGroup && this.sources.shardmasters[replica]) || null
  }

  /**
   * What others know. A group adopts a configuration when its shards allow it, which needs a leader, and so replicas
   * that find each other: they must not have to wait for that.
   * One who lags does not take back what another has told.
   */
  hear(places: Places): void {
    if (this.heard === null || places.config >= this.heard.config) this.heard = places
  }

  /** By its own configuration: what it only heard, whoever asks hears from the same ones. */
  all(): Places {
    const { gid, config } = this.sources
    const own = { [String(gid)]: this.known(gid) ?? [] }
    const known = config()
    const others = Object.keys(known?.groups ?? {}).map(other => {
      return [other, known === null ? [] : (placesOf(known, Number(other)) ?? [])]
    })
    const groups = { '0': this.known(0) ?? [], ...own, ...Object.fromEntries(others) }
    return { config: this.config, groups, moved: known?.addresses ?? {} }
  }

  /** For others like this one (ask-members.ts), and for clients whose shardmasters have all moved. */
  route(): Route {
    const texts = { type: 'array', items: { type: 'string' } }
    const properties = {
      cluster: { type: 'string' },
      config: { type: 'integer', description: 'number of its configuration; -1: it has none yet' },
      groups: { type: 'object', additionalProperties: texts },
      moved: {
        type: 'object',
        additionalProperties: texts,
        description: 'only groups whose membership or addresses changed',
      },
    }
    const { cluster, shardmaster } = this.sources
    const optional = { shardmaster: { type: 'integer', description: 'its id, if it is one' } }
    const schema = {
      type: 'object',
      required: Object.keys(properties),
      properties: { ...properties, ...optional },
    }
    return {
      method: 'GET',
      path: '/v1/members',
      role: 'monitor',
      isForBackups: true,
      isForPeers: true,
      // Whoever may ask for any key has to find its group.
      scope: 'key',
      doc: {
        operationId: 'members',
        summary:
          "Base URLs of all replicas of the cluster, by group and id; '' where one was removed; 0: the shardmasters",
        responses: { 200: { description: 'groups', content: { 'application/json': { schema } } } },
      },
      handle: () => jsonResponse({ cluster, ...this.all(), shardmaster }),
    }
  }

  /** False: it has nothing but its flags, which may be older than the shardmasters of today. */
  get isInformed(): boolean {
    return Math.max(this.config, this.heard?.config ?? -1) >= 0
  }

  private get config(): number {
    return this.sources.config()?.num ?? -1
  }

  private known(gid: number): readonly string[] | null {
    const { gid: own, peers, shardmasters, config } = this.sources
    if (gid !== own && gid !== 0) return null
    return config()?.addresses?.[gid] ?? (gid === own ? peers : shardmasters)
  }
}
