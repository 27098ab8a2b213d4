// The truth about each group, read from inside its replicas: who votes, and whether it is still needed. The checks rest
// on this, never on the registry or the agents' reports.

import { isSupersededBy, rootLogId } from '../../../server/paxos/forced-recovery.ts'
import type { Membership } from '../../../server/paxos/message.ts'
import { placesOf } from '../../../server/shardmaster/config/config.ts'
import { Violation } from '../world.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

export class Groups {
  /** gid → the newest membership that is in effect on any replica. */
  readonly memberships = new Map<number, Membership>()
  /** gid → the base URLs in the last configuration that had the group. */
  readonly lastListed = new Map<number, readonly string[]>()
  private readonly site: Site
  /** The membership that each replica has in effect. */
  private readonly known = new Map<Replica, Membership>()
  private readonly byIncarnation = new Map<string, Replica>()

  constructor(site: Site) {
    this.site = site
  }

  onStart(replica: Replica): void {
    const { incarnation } = replica.node
    if (!this.byIncarnation.has(incarnation)) this.byIncarnation.set(incarnation, replica)
  }

  /** A twin takes the place of a lost one, when it is an exact copy or a peer has admitted it. */
  onAdmitted(replica: Replica): void {
    const { incarnation } = replica.node
    const holder = this.replicaOf(incarnation)
    if (holder?.volume.isLost === false) return
    this.byIncarnation.set(incarnation, replica)
    const known = holder && this.known.get(holder)
    if (known !== undefined && !this.known.has(replica)) this.known.set(replica, known)
  }

  /** Returns whether it is newer than all that were known. */
  onMembership(replica: Replica, membership: Membership): boolean {
    const { gid } = replica
    this.known.set(replica, membership)
    const known = this.memberships.get(gid)
    if (known !== undefined && rootLogId(known.id) !== rootLogId(membership.id)) {
      throw new Violation(`group ${gid} was bootstrapped twice`)
    }
    const isLater = known?.id === membership.id && (membership.number ?? 0) > (known.number ?? 0)
    const isNewer = known === undefined || isLater || isSupersededBy(known.id, membership.id)
    if (isNewer) this.memberships.set(gid, membership)
    return isNewer
  }

  /** The directory that has this incarnation; undefined if it was emptied since. */
  replicaOf(incarnation: string): Replica | undefined {
    const replica = this.byIncarnation.get(incarnation)
    return replica?.node.incarnation === incarnation ? replica : undefined
  }

  voters(gid: number, members = this.memberships.get(gid)?.members ?? []): readonly Replica[] {
    return members.flatMap(({ incarnation }) => this.replicaOf(incarnation) ?? [])
  }

  /**
   * Whether the replicas that count could elect a leader. If none of them has learned that the newest membership is in
   * effect, they need a majority of the earlier one too.
   */
  hasMajority(gid: number, counts: (replica: Replica) => boolean): boolean {
    const newest = this.memberships.get(gid)
    if (newest === undefined) return false
    const known = [...this.known]
      .filter(([one, { id }]) => id === newest.id && !one.isSetAside && counts(one))
      .map(([, membership]) => membership)
      .sort((one, other) => (other.number ?? 0) - (one.number ?? 0))
    return [newest, known[0] ?? newest].every(
      ({ members }) => this.voters(gid, members).filter(counts).length * 2 > members.length,
    )
  }

  leader(gid: number): Replica | undefined {
    return this.voters(gid).find(({ node }) => {
      const status = node.status()
      return status?.role === 'leader' && status.isReady
    })
  }

  isPresent(gid: number): boolean {
    return gid === 0 || this.site.config?.groups[gid] !== undefined
  }

  /** It is in the configuration, or its most advanced voter holds a shard. */
  isNeeded(gid: number): boolean {
    if (this.isPresent(gid)) return true
    const [furthest] = this.voters(gid).toSorted(
      (one, other) => other.node.store.applied() - one.node.store.applied(),
    )
    return furthest !== undefined && furthest.stateMachine.status().shards.length > 0
  }

  needed(): readonly number[] {
    return [...this.memberships.keys()].filter(gid => this.isNeeded(gid))
  }

  /** Base URLs by replica id, with '' for an unused id. */
  places(gid: number): readonly string[] {
    const { config, machines } = this.site
    const first = gid === 0 ? machines[0]!.folder.seeds : this.lastListed.get(gid)
    return (config && placesOf(config, gid)) ?? first ?? []
  }

  /** Its voters are as many as the configuration lists, and all run. */
  isAtFullStrength(gid: number): boolean {
    const size = this.places(gid).filter(Boolean).length
    return this.voters(gid).filter(({ isUp }) => isUp).length >= size
  }
}
