// What a process checks when it meets a peer, with the product's code in the order of server/network/transport.ts and
// channel.ts: duplicate processes, start counts and vote histories. A handshake takes no time, and is never lost.

import type { Event, Message, Sender } from '../../../server/base/contract.ts'
import type { PeerHello } from '../../../server/network/identity.ts'
import {
  admits,
  type KnownStart,
  type StartCounts,
} from '../../../server/network/rollback-detection.ts'
import { PeerStarts, type Presence } from '../../../server/network/starts.ts'
import { StrayLearners } from '../../../server/runtime/discovery/stray-learners.ts'
import { VoteWitness } from '../../../server/runtime/disk/vote-witness.ts'
import type { Process } from './process.ts'

/** `starts.json` and `votes` in a data directory. */
export type PeerFiles = { count: number; peers: Map<number, KnownStart>; votes?: string }

/** One end of a connection, with what its process knows of the other. */
type End = { readonly presence: Presence; ping(onPong: () => void): void; destroy(): void }

export class Link {
  readonly from: Process
  readonly to: Process
  readonly ends = new Map<Process, End>()
  isOpen = true

  constructor(from: Process, to: Process) {
    this.from = from
    this.to = to
  }

  peerOf(process: Process): Process {
    return process === this.from ? this.to : this.from
  }

  close(): void {
    if (!this.isOpen) return
    this.isOpen = false
    for (const [process, end] of this.ends) process.handshake.starts.leave(end.presence, end)
  }
}

export class Handshake {
  readonly starts: PeerStarts
  readonly witness: VoteWitness
  private readonly process: Process
  private readonly self: Sender
  private readonly start: number
  private readonly counts: StartCounts
  /** Null unless the machines are served, so that the other runs test the seats without its help. */
  private readonly strays: StrayLearners | null

  constructor(process: Process) {
    const { replica } = process
    const { node, peerFiles: files, gid } = replica
    const { site } = replica.machine
    const { world } = site
    this.process = process
    this.self = { ...node.address, incarnation: node.incarnation }
    this.start = site.newStart()
    this.starts = new PeerStarts(
      () => world.count('outcome: a duplicate process is refused'),
      () => world.now / 1000,
    )
    files.count += 1
    this.witness = new VoteWitness({
      self: { replica: replica.replica, incarnation: node.incarnation },
      count: files.count,
      records: node.disk.recordCount,
      file: { read: () => files.votes, write: votes => Object.assign(files, { votes }) },
      send: (ids, message) => {
        for (const id of ids) process.transmit(this.self, { gid, replica: id }, message)
      },
      isReady: () => node.status()?.isReady ?? false,
      onLostWrites: () => replica.quarantineSoon('peerRolledBack'),
      start: this.start,
      later: (periodMs, work) => world.after(periodMs * 1000, work),
    })
    this.counts = {
      count: files.count,
      recall: id => files.peers.get(id) ?? null,
      remember: (id, start) => files.peers.set(id, start),
      witness: this.witness,
    }
    this.strays = site.options.isServed ? this.watchStrays() : null
  }

  /** Whether the message must not reach the core. */
  intercepts(from: Sender, message: Message): boolean {
    if (message.type !== 'voted') return this.strays?.intercepts(from, message) ?? false
    this.witness.onMessage(from, message)
    return true
  }

  onEvent({ type }: Event): void {
    if (type === 'acceptAnswered' || type === 'electionWon') this.witness.onVoted()
  }

  /** Null if either side refuses the other. */
  dial(target: Process, url: string): Link | null {
    const link = new Link(this.process, target)
    const presence = target.handshake.accept(link) ? this.enter(target) : null
    if (presence === null) {
      link.close()
      return null
    }
    presence.reachedAt = url
    this.attach(link, presence)
    return link
  }

  private watchStrays(): StrayLearners {
    const { node, machine } = this.process.replica
    const { world } = machine.site
    return new StrayLearners({
      strayOf: peer => {
        const url = this.process.resolve(peer)
        const isThere = url === null || this.starts.presenceOf(peer)?.reachedAt === url
        return isThere ? null : { from: '', url }
      },
      voters: () => node.status()?.members ?? [],
      log: () => world.count('outcome: a stray learner is ignored'),
      nowMs: () => world.now / 1000,
    })
  }

  private accept(link: Link): boolean {
    const { from } = link
    const hello = from.handshake.helloTo(this.process)
    this.sweep(hello)
    let admission = null
    this.starts.admit(hello, this.process.resolve(hello.from), result => {
      admission = result
    })
    if (typeof admission === 'string') return false
    this.attach(link, admission!)
    if (this.admitsDirectory(from, hello)) return this.process.isAlive
    from.replica.quarantineSoon('rolledBack')
    return false
  }

  private enter(target: Process): Presence | null {
    const hello = target.handshake.helloTo(this.process)
    if (!this.admitsDirectory(target, hello) || !this.process.isAlive) return null
    this.sweep(hello)
    return this.starts.enter(hello)
  }

  private admitsDirectory({ replica: peer }: Process, hello: PeerHello): boolean {
    const { replica } = this.process
    if (peer.gid !== replica.gid) return true
    if (!admits(this.counts, hello)) return false
    if (this.process.isAlive) replica.machine.site.twins.onMet(replica, peer)
    return true
  }

  private helloTo({ replica }: Process): PeerHello {
    const votes = replica.gid === this.self.gid ? this.witness.histories() : undefined
    const { count } = this.counts
    return { from: this.self, start: String(this.start), count, votes, versions: null }
  }

  /** Stands for the pings on idle connections, which show whether the earlier process with this id is still there. */
  private sweep({ from }: PeerHello): void {
    for (const end of [...(this.starts.presenceOf(from)?.links ?? [])]) {
      end.ping(() => this.starts.onHeard(end.presence))
    }
  }

  private attach(link: Link, presence: Presence): void {
    const peer = link.peerOf(this.process)
    const ping = (onPong: () => void): void => {
      if (!peer.isAlive) link.close()
      else if (this.process.reaches(peer)) onPong()
      else for (const settle of presence.pendingChecks) settle('silent')
    }
    const end = { presence, ping, destroy: () => link.close() }
    presence.links.add(end)
    link.ends.set(this.process, end)
  }
}
