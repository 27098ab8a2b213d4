// Detects duplicates: two processes that run copies of one data directory. They would be two voters
// with one name, unaware of each other's promises, and the directory lock cannot prevent that. Each
// process sends a random start id in its handshake, and a peer that is connected to one process
// rejects the other. A duplicate is reported only if the first process answers a ping sent after
// the second appeared. Other frames prove nothing: after a normal restart, frames of the ended
// process may still wait in a socket.
//
// Two processes with one replica id but different directories are no danger to Paxos, but would keep
// displacing each other's connections. The process that was dialled at the replica's URL wins.

import { randomBytes } from 'node:crypto'
import type { Address, Sender } from '../base/contract.ts'
import { PEER_DUPLICATE_MS, PEER_DUPLICATE_PING_MS } from '../base/limits.ts'
import type { PeerFailure } from './counters.ts'
import { addressKey, type PeerHello, type Versions } from './identity.ts'

/** The start id of this process. */
export const OWN_START = randomBytes(8).toString('hex')

/** The part of a link that duplicate detection uses. */
type Connection = { ping(onPong: () => void): void; destroy(failure: PeerFailure): void }

/** A peer's process, to which this process has one or more connections. */
export type Presence = {
  readonly sender: Sender
  /** The random start id of the process. */
  readonly start: string
  readonly versions: Versions
  /** Whether the process expects to be reached at its replica's URL. */
  readonly isListed: boolean
  /** The URL at which the process was last dialled; null if it has only connected by itself. */
  reachedAt: string | null
  /** The IP address from which the process last connected; null if it has only been dialled. */
  from: string | null
  readonly links: Set<Connection>
  /** When its last frame arrived, in ms of `performance.now`. */
  heardAt: number
  /** Another process has replaced this one, whose frames are ignored from then on. */
  isReplaced: boolean
  /** The callbacks of pending liveness checks. */
  readonly pendingChecks: Set<(answer: PresenceAnswer) => void>
}

/** The result of pinging a process: it answered, its connections closed, or the ping timed out. */
export type PresenceAnswer = 'there' | 'gone' | 'silent'

export type Admission = Presence | PresenceAnswer | 'occupied'

export class PeerStarts {
  private readonly present = new Map<number, Presence>()
  private readonly onDuplicate: (peer: Sender) => void
  private readonly nowMs: () => number

  constructor(onDuplicate: (peer: Sender) => void, nowMs = () => performance.now()) {
    this.onDuplicate = onDuplicate
    this.nowMs = nowMs
  }

  /**
   * Registers a new connection. Returns null if another process with the same incarnation was heard
   * within PEER_DUPLICATE_MS. A process that has been silent for longer is presumed dead and
   * replaced.
   */
  enter({ from: sender, start, versions, isListed = false }: PeerHello): Presence | null {
    const key = addressKey(sender)
    const known = this.present.get(key)
    const heardAt = this.nowMs()
    if (known !== undefined && known.sender.incarnation === sender.incarnation) {
      if (known.start === start) {
        known.heardAt = heardAt
        return known
      }
      if (heardAt - known.heardAt < PEER_DUPLICATE_MS) return null
    }
    if (known !== undefined) known.isReplaced = true
    const presence: Presence = {
      ...{ sender, start, versions, isListed, heardAt },
      ...{ reachedAt: null, from: null, isReplaced: false },
      links: new Set(),
      pendingChecks: new Set(),
    }
    this.present.set(key, presence)
    return presence
  }

  /**
   * Like `enter`, for a connection that the peer opened, but resolves a conflict by pinging the
   * earlier process. `url` is the replica's current URL. The result is `occupied` if another
   * incarnation responds there.
   */
  admit(hello: PeerHello, url: string | null, done: (entered: Admission) => void): void {
    const known = this.presenceOf(hello.from)
    const isOther = known !== null && known.sender.incarnation !== hello.from.incarnation
    if (!isOther || url === null || known.reachedAt !== url) return this.admitOnce(hello, done)
    this.ping(known, answer => {
      if (answer === 'there') done('occupied')
      else this.admitOnce(hello, done)
    })
  }

  private admitOnce(hello: PeerHello, done: (entered: Admission) => void): void {
    const presence = this.enter(hello)
    if (presence !== null) return done(presence)
    this.checkEarlier(hello.from, answer => {
      if (answer === 'gone') this.admitOnce(hello, done)
      else done(answer)
    })
  }

  /** Records a frame from the process. Returns false if the frame must be ignored. */
  onHeard(presence: Presence, now = this.nowMs()): boolean {
    presence.heardAt = now
    return !presence.isReplaced
  }

  /** Records a closed connection or, with a null link, a failed handshake. */
  leave(presence: Presence, link: Connection | null): void {
    if (link !== null) presence.links.delete(link)
    if (presence.links.size > 0) return
    const key = addressKey(presence.sender)
    if (this.present.get(key) === presence) this.present.delete(key)
    for (const settle of presence.pendingChecks) settle('gone')
  }

  /** Closes all connections with this peer, whichever side opened them. */
  disconnect(peer: Address, failure: PeerFailure): void {
    for (const link of this.present.get(addressKey(peer))?.links ?? []) link.destroy(failure)
  }

  presenceOf(peer: Address): Presence | null {
    return this.present.get(addressKey(peer)) ?? null
  }

  isConnected(peer: Address): boolean {
    return this.present.has(addressKey(peer))
  }

  /** Pings the earlier process with this address. A pong proves a duplicate, which is reported. */
  checkEarlier(duplicate: Sender, done: (answer: PresenceAnswer) => void): void {
    const first = this.present.get(addressKey(duplicate))
    if (first === undefined) return done('gone')
    this.ping(first, answer => {
      if (answer === 'there') this.onDuplicate(duplicate)
      done(answer)
    })
  }

  private ping(first: Presence, done: (answer: PresenceAnswer) => void): void {
    const settle = (answer: PresenceAnswer): void => {
      clearTimeout(timer)
      if (first.pendingChecks.delete(settle)) done(answer)
    }
    const timer = setTimeout(settle, PEER_DUPLICATE_PING_MS, 'silent')
    first.pendingChecks.add(settle)
    for (const link of first.links) link.ping(() => settle('there'))
  }
}
