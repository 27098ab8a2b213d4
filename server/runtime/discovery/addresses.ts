// One node's view of where the replicas of the cluster are. Start here to read this folder.
//
// A group's addresses come from three sources. The first that has them wins:
//
// 1. Another node's report, if it rests on a newer configuration (address-poller.ts, through
//    fetch-members.ts). A group needs a leader to adopt a configuration, so replicas that have lost
//    each other could not learn their new addresses from their own log.
// 2. This replica's own configuration, which lists the groups whose members or addresses changed.
// 3. The flags --peers and --shardmasters. With --join, join.ts discovers them at startup.
//
// There is one exception: a shardmaster that does not respond at the address from 1 or 2, but does
// at the one from 3 or from the machine's agent, is reached there (fallback-addresses.ts).
//
// Addresses enter the configuration through the shardmasters: auto-join.ts adds a new group, and
// register-address.ts records that a replica has moved. duplicate-replica.ts and join-hosts.ts
// guard against wrong ones. `GET /v1/members` (below) and targets-route.ts publish the result.

import type { Address } from '../../base/contract.ts'
import { anyInteger, orElse, textOrEmpty } from '../../base/lenient-schema.ts'
import {
  described,
  flag,
  object,
  opaque,
  optional,
  type Schema,
  uintOrBefore,
  type ValueOf,
} from '../../base/schema.ts'
import type { Exchange, HttpResponse } from '../../http/exchange.ts'
import { type Problem, problem } from '../../http/gate/problem.ts'
import { jsonBody, jsonResponse, type Route } from '../../http/route.ts'
import { type Config, placesOf } from '../../shardmaster/config/config.ts'
import { type ClusterIdentity, identitySchema } from '../../shardmaster/config/identity.ts'
import { addresses } from '../../shardmaster/config/schema.ts'

export const KNOWN_CONFIG_HEADER = 'shardglass-known-config'
const KNOWN_CONFIG_PARAMETER = {
  name: 'Shardglass-Known-Config',
  in: 'header',
  description:
    'leave `groups` and `moved` empty unless the node has a later configuration than this',
  schema: { type: 'integer', minimum: 0 },
} as const

export type AddressSources = {
  readonly cluster: string
  /** This node's group. */
  readonly gid: number
  /** Base URLs by replica id, with '' for an unused id, as in all lists of this file. */
  readonly peers: readonly string[]
  readonly shardmasters: readonly string[]
  /** Where the machine's agent has last found the shardmasters. Read only when probing them. */
  readonly foundShardmasters?: () => readonly string[]
  /** This node's replica id, if it is a shardmaster. */
  readonly shardmaster?: number
  /** The newest configuration in this replica's log, adopted or not; null before the first. */
  readonly config: () => Config | null
}

/** The addresses of all groups as of a configuration. A node without one reports its flags. */
export const memberFields = {
  cluster: textOrEmpty,
  config: described(orElse(uintOrBefore, -1), 'number of its configuration; -1: it has none yet'),
  groups: addresses,
  /**
   * Nodes keep reaching the other groups at the addresses in their flags, which may differ from
   * those that clients use.
   */
  moved: described(orElse(addresses, {}), 'only groups whose membership or addresses changed'),
}

const ifValid = <T>(inner: Schema<T>) => optional(orElse<T | undefined>(inner, undefined))

export const membersReport = object({
  ...memberFields,
  shardmaster: ifValid(described(anyInteger, 'its id, if it is one')),
  identity: ifValid(described(opaque(identitySchema), 'as in /v1/config')),
  /** `groups` and `moved` are empty, since the requester knows this configuration or a later one. */
  omitted: ifValid(described(flag, 'see Shardglass-Known-Config')),
})
export type MemberAddresses = Omit<ValueOf<typeof membersReport>, 'cluster'>

/** A shardmaster whose base URL in the configuration differs from the one in this node's flags. */
export type MovedShardmaster = {
  readonly id: number
  /** The base URL in the configuration. */
  readonly configured: string
  /** The base URL from the agent, or else in the flags. */
  readonly given: string
}

/** The ids of the replicas that exist. */
export function idsIn(urls: readonly string[] | null): readonly number[] {
  return [...(urls ?? []).keys()].filter(id => urls?.[id] !== '')
}

export class Addresses {
  /** The shardmasters that respond only at their address in the flags (fallback-addresses.ts). */
  fallbacks: readonly MovedShardmaster[] = []
  private readonly sources: AddressSources
  private reported: MemberAddresses | null = null
  /** The highest configuration number in any report, with or without addresses. */
  private reportedNum = 0
  private reportedIdentity: ClusterIdentity | undefined

  constructor(sources: AddressSources) {
    this.sources = sources
  }

  /**
   * The base URLs of a group. Null for another shardkv group, unless it was reported to have moved:
   * the core resolves those from its configuration.
   */
  of(gid: number): readonly string[] | null {
    const urls = this.configured(gid)
    if (gid !== 0 || urls === null || this.fallbacks.length === 0) return urls
    return urls.map(
      (url, id) =>
        this.fallbacks.find(one => one.id === id && one.configured === url)?.given ?? url,
    )
  }

  /** Where the agent has found shardmasters. They may be all that is left of them after a recovery. */
  get foundShardmasters(): readonly string[] {
    return this.sources.foundShardmasters?.() ?? []
  }

  movedShardmasters(): readonly MovedShardmaster[] {
    const { shardmasters } = this.sources
    const found = this.foundShardmasters
    return (this.configured(0) ?? []).flatMap((configured, id) => {
      const given = [found[id], shardmasters[id]].find(url => url && url !== configured)
      return given && configured ? [{ id, configured, given }] : []
    })
  }

  private configured(gid: number): readonly string[] | null {
    return this.movedSince(this.config, gid) ?? this.known(gid)
  }

  /**
   * A group's newest addresses, from a report or from this replica's log; null unless they are newer
   * than `config` and the group has moved.
   */
  movedSince(config: number, gid: number): readonly string[] | null {
    const { reported, sources } = this
    if (this.knownConfig <= config) return null
    const isReportNewer = reported !== null && reported.config > this.config
    return (isReportNewer ? reported.moved : sources.config()?.addresses)?.[gid] ?? null
  }

  /**
   * Returns the address that the flags give for a shardmaster, for use after the configuration has
   * dropped it. A shardmaster that is being removed keeps voting until its successors vote, which
   * may be never.
   */
  removedShardmasterUrl({ gid, replica }: Address): string | null {
    const isOtherGroup = gid === 0 && this.sources.gid !== 0
    return (isOtherGroup && this.sources.shardmasters[replica]) || null
  }

  /** Records another node's report. A report from a lagging node does not replace a newer one. */
  onReport(report: MemberAddresses): void {
    this.reportedIdentity ??= report.identity
    this.reportedNum = Math.max(this.reportedNum, report.config)
    if (report.omitted) return
    if (this.reported === null || report.config >= this.reported.config) this.reported = report
  }

  /**
   * The cluster's identity. A configuration that was adopted below cluster version 4 lacks it, so
   * its group takes it from another node's report.
   */
  get identity(): ClusterIdentity | undefined {
    return this.sources.config()?.identity ?? this.reportedIdentity
  }

  /** Whether this replica's configuration may be a copy without the identity, as far as it knows. */
  get mayLackIdentity(): boolean {
    return this.identity === undefined && this.config > this.reportedNum
  }

  /**
   * Returns the addresses of all groups according to this replica's own configuration. Other nodes'
   * reports are left out, since a requester can poll those nodes itself.
   */
  all(): MemberAddresses {
    const { gid, config } = this.sources
    const own = { [String(gid)]: this.known(gid) ?? [] }
    const known = config()
    const others = Object.keys(known?.groups ?? {}).map(other => {
      return [other, known === null ? [] : (placesOf(known, Number(other)) ?? [])]
    })
    const groups = { '0': this.known(0) ?? [], ...own, ...Object.fromEntries(others) }
    return { config: this.config, groups, moved: known?.addresses ?? {} }
  }

  respond(exchange: Exchange): HttpResponse | Problem {
    const { cluster, shardmaster, config } = this.sources
    const known = exchange.header(KNOWN_CONFIG_HEADER) ?? null
    if (known !== null && !/^\d{1,16}$/.test(known)) {
      return problem('bad-request', 'Shardglass-Known-Config must be a configuration number')
    }
    const isNews = known === null || this.config > Number(known)
    const members = isNews
      ? this.all()
      : { config: this.config, groups: {}, moved: {}, omitted: true }
    return jsonResponse({ cluster, ...members, shardmaster, identity: config()?.identity })
  }

  /** False while the node has only its flags, which may name shardmasters that have since moved. */
  get hasConfig(): boolean {
    return this.knownConfig >= 0
  }

  /** The newest configuration whose addresses this node has; −1 if none. */
  get knownConfig(): number {
    return Math.max(this.config, this.reported?.config ?? -1)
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

/**
 * Returns the route `GET /v1/members`. It serves other nodes (fetch-members.ts), and clients
 * whose shardmasters have all moved.
 */
export function membersRoute(): Route<{ readonly addresses: Addresses }> {
  return {
    method: 'GET',
    path: '/v1/members',
    isHot: true,
    role: 'monitor',
    isForBackups: true,
    isForPeers: true,
    // A client with access to any key must be able to find that key's group.
    scope: 'key',
    doc: {
      operationId: 'members',
      summary:
        "Base URLs of all replicas of the cluster, by group and id; '' where one was removed; 0: the shardmasters",
      parameters: [KNOWN_CONFIG_PARAMETER],
      responses: { 200: { description: 'groups', ...jsonBody(membersReport.json) } },
    },
    handle: (exchange, { addresses }) => addresses.respond(exchange),
  }
}
