// The truth about each group, read from inside its replicas: who votes, and whether it is still needed. The checks rest
// on this, never on the registry or the agents' reports.

import { isSupersededBy, rootLogId } from '../../../server/paxos/forced-recovery.ts'
import type { Membership } from '../../../server/paxos/message.ts'
import { placesOf } from '../../../server/shardmaster/config.ts'
import { Violation } from '../world.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

export class Groups {
  /** gid → the newest membership that is in effect on any replica. */
  readonly memberships = new Map<number, Membership>()
  private readonly site: Site
  private readonly byIncarnation = new Map<string, Replica>()

  constructor(site: Site) {
    this.site = site
  }

  onStart(replica: Replica): void {
    this.byIncarnation.set(replica.node.incarnation, replica)
  }

  /** Returns whether it is newer than all that were known. */
  onMembership(gid: number, membership: Membership): boolean {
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

  hasMajority(
    gid: number,
    counts: (voter: Replica) => boolean,
    members = this.memberships.get(gid)?.members ?? [],
  ): boolean {
    return this.voters(gid, members).filter(counts).length * 2 > members.length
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
    return (config && placesOf(config, gid)) ?? (gid === 0 ? machines[0]!.folder.seeds : [])
  }

  /** Its voters are as many as the configuration lists, and all run. */
  isAtFullStrength(gid: number): boolean {
    const size = this.places(gid).filter(Boolean).length
    return this.voters(gid).filter(({ isUp }) => isUp).length >= size
  }
}
