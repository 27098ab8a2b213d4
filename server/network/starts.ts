// Detects duplicates: two processes that run copies of one data directory. They would be two voters
// with one name, unaware of each other's promises, and the directory lock cannot prevent that. Each
// process sends a random start id in its handshake, and a peer that is connected to one process
// rejects the other. A duplicate is reported only if the first process answers a ping sent after
// the second appeared. Other frames prove nothing: after a normal restart, frames of the ended
// process may still wait in a socket.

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
  enter({ from: sender, start, versions }: PeerHello): Presence | null {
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
    const [links, pendingChecks] = [
      new Set<Connection>(),
      new Set<(answer: PresenceAnswer) => void>(),
    ]
    const presence = { sender, start, versions, links, heardAt, isReplaced: false, pendingChecks }
    this.present.set(key, presence)
    return presence
  }

  /** Like `enter`, but resolves a conflict by pinging the earlier process. */
  admit(hello: PeerHello, done: (entered: Presence | PresenceAnswer) => void): void {
    const presence = this.enter(hello)
    if (presence !== null) return done(presence)
    this.checkEarlier(hello.from, answer => {
      if (answer === 'gone') this.admit(hello, done)
      else done(answer)
    })
  }

  /** Records a frame from the process. Returns false if the frame must be ignored. */
  onHeard(presence: Presence): boolean {
    presence.heardAt = this.nowMs()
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

  isConnected(peer: Address): boolean {
    return this.present.has(addressKey(peer))
  }

  /** Pings the earlier process with this address. A pong proves a duplicate, which is reported. */
  checkEarlier(duplicate: Sender, done: (answer: PresenceAnswer) => void): void {
    const first = this.present.get(addressKey(duplicate))
    if (first === undefined) return done('gone')
    const settle = (answer: PresenceAnswer): void => {
      clearTimeout(timer)
      if (!first.pendingChecks.delete(settle)) return
      if (answer === 'there') this.onDuplicate(duplicate)
      done(answer)
    }
    const timer = setTimeout(settle, PEER_DUPLICATE_PING_MS, 'silent')
    first.pendingChecks.add(settle)
    for (const link of first.links) link.ping(() => settle('there'))
  }
}
