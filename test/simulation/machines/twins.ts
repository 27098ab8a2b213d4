// No replica id votes twice: of the directories that descend from one by copies, each vote that a peer takes must come
// from one that has all earlier votes, or be known to all that vote later.
//
// The product cannot prevent it at a peer that has not met the other twin since the copy (docs/operate/move.md). A run
// ends there, since its group may then have two logs.

import type { Message } from '../../../server/base/contract.ts'
import { Violation } from '../world.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

const VOTES = new Set(['prepare', 'promise', 'accept', 'accepted'])

export const UNDETECTABLE = 'an outdated twin votes with a peer that has not met the other'

/** Ends a run without failing it. */
export class KnownLimit extends Error {
  override readonly name = 'KnownLimit'
}

/** A point in a directory's history: how often it was started, and how many records were durable. */
export type Position = {
  readonly replica: Replica
  readonly incarnation: string
  readonly starts: number
  readonly records: number
}

export class Twins {
  private readonly site: Site
  /** A copy → the point at which it was taken. */
  private readonly origins = new Map<Replica, Position>()
  /** An incarnation that was copied → each directory's latest vote that a peer has taken. */
  private readonly votes = new Map<string, Map<Replica, Position>>()
  /** A directory's files → the latest that each twin has itself told it, in a handshake or a report of its votes. */
  private readonly met = new WeakMap<object, Map<Replica, Position>>()

  constructor(site: Site) {
    this.site = site
  }

  onCopy(original: Replica, copy: Replica): void {
    const { incarnation } = original.node
    if (!this.votes.has(incarnation)) this.votes.set(incarnation, new Map())
    this.origins.set(copy, this.positionOf(original)!)
    this.met.set(copy.peerFiles, new Map(this.met.get(original.peerFiles)))
  }

  /** Null for a directory that was never copied. */
  positionOf(replica: Replica): Position | null {
    const { incarnation, disk } = replica.node
    if (!this.votes.has(incarnation)) return null
    return { replica, incarnation, starts: replica.peerFiles.count, records: disk.recordCount }
  }

  /** `peer` has passed the handshake of `replica`. */
  onMet(replica: Replica, peer: Replica): void {
    const position = this.positionOf(peer)
    if (position === null) return
    this.remember(replica, { ...position, records: peer.reportedRecords })
    this.site.groups.onAdmitted(peer)
  }

  /** `sender`: where it was when it sent the message. */
  onMessage(receiver: Replica, sender: Position, message: Message): void {
    if (message.type === 'voted') this.remember(receiver, { ...sender, records: message.records })
    if (!VOTES.has(message.type)) return
    const votes = this.votes.get(sender.incarnation)!
    const rivals = [...votes.values()].filter(vote => this.haveDiverged(vote, sender))
    if (sender.records >= (votes.get(sender.replica)?.records ?? 0))
      votes.set(sender.replica, sender)
    if (rivals.length === 0) return
    const known = [...(this.met.get(receiver.peerFiles)?.values() ?? [])]
    const isWarned = known.some(
      one => one.incarnation === sender.incarnation && this.haveDiverged(one, sender),
    )
    const both = `${rivals[0]!.replica.name} and ${sender.replica.name}`
    if (isWarned) throw new Violation(`twin: ${both} both vote, the latter at ${receiver.name}`)
    this.site.note('outcome', UNDETECTABLE, both)
    throw new KnownLimit(UNDETECTABLE)
  }

  /** Before a directory is given up because of a handshake. */
  onRefused(replica: Replica): void {
    const isCopied = ({ gid }: Replica) => gid === replica.gid
    if ([...this.origins.keys()].some(isCopied)) return
    throw new Violation(`twin: ${replica.name} is quarantined, though its group has no copy`)
  }

  private remember({ peerFiles }: Replica, position: Position): void {
    const met = this.met.get(peerFiles) ?? new Map<Replica, Position>()
    const before = met.get(position.replica)
    const isSame = before?.incarnation === position.incarnation
    const records = Math.max(position.records, isSame ? before.records : 0)
    this.met.set(peerFiles, met.set(position.replica, { ...position, records }))
  }

  private haveDiverged(one: Position, other: Position): boolean {
    return !this.precedes(one, other) && !this.precedes(other, one)
  }

  private precedes(earlier: Position, later: Position): boolean {
    if (earlier.replica === later.replica) return true
    for (let at = this.origins.get(later.replica); at; at = this.origins.get(at.replica)) {
      if (at.replica === earlier.replica)
        return earlier.starts <= at.starts && earlier.records <= at.records
    }
    return false
  }
}
