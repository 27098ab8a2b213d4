// A data directory that was copied and started twice is one life of a replica in two processes: two
// voters with one name, which know nothing of each other's promises. The lock on the directory does
// not reach another copy of it. But each process draws an id when it starts and says it with its name,
// and whoever is in touch with one of them turns the other away. That there are two is said only when
// the first has answered a question that was asked after the second was there: what was heard from it
// before may have lain in a socket while this process stood still, and the second be its restart.

import { randomBytes } from 'node:crypto'
import type { Address, Sender } from '../base/contract.ts'
import { PEER_ASK_MS, PEER_TWIN_MS } from '../base/limits.ts'
import type { PeerFailure } from './counters.ts'
import { addressKey, type Speaker, type Versions } from './identity.ts'

/** Of this process. */
export const OWN_START = randomBytes(8).toString('hex')

/** What can be asked for a sign of life. */
type Connection = { ask(onPong: () => void): void; destroy(failure: PeerFailure): void }

/** A process at the other end of one connection or more. */
export type Presence = {
  readonly sender: Sender
  readonly start: string
  readonly versions: Versions
  readonly links: Set<Connection>
  /** ms of performance.now(): the last frame. */
  heardAt: number
  /** Another process has taken its place: what it says counts no more. */
  isOusted: boolean
  /** Who waits to hear whether it is still there. */
  readonly askers: Set<(answer: PresenceAnswer) => void>
}

export type PresenceAnswer = 'there' | 'gone' | 'silent'

export class PeerStarts {
  private readonly present = new Map<number, Presence>()
  private readonly onTwin: (peer: Sender) => void
  private readonly nowMs: () => number

  constructor(onTwin: (peer: Sender) => void, nowMs = () => performance.now()) {
    this.onTwin = onTwin
    this.nowMs = nowMs
  }

  /**
   * For a new connection; null when another process with the same incarnation is connected and was
   * heard just now. One that is silent may be dead: then the newer one counts.
   */
  enter({ from: sender, start, versions }: Speaker): Presence | null {
    const key = addressKey(sender)
    const known = this.present.get(key)
    const heardAt = this.nowMs()
    if (known !== undefined && known.sender.incarnation === sender.incarnation) {
      if (known.start === start) {
        known.heardAt = heardAt
        return known
      }
      if (heardAt - known.heardAt < PEER_TWIN_MS) return null
    }
    if (known !== undefined) known.isOusted = true
    const [links, askers] = [new Set<Connection>(), new Set<(answer: PresenceAnswer) => void>()]
    const presence = { sender, start, versions, links, heardAt, isOusted: false, askers }
    this.present.set(key, presence)
    return presence
  }

  /** The same, once it is known whether the other process is still there. */
  admit(speaker: Speaker, done: (entered: Presence | PresenceAnswer) => void): void {
    const presence = this.enter(speaker)
    if (presence !== null) return done(presence)
    this.askFirst(speaker.from, answer => {
      if (answer === 'gone') this.admit(speaker, done)
      else done(answer)
    })
  }

  /** Something came over one of its connections; false: it must not be listened to. */
  onHeard(presence: Presence): boolean {
    presence.heardAt = this.nowMs()
    return !presence.isOusted
  }

  /** One of its connections is closed, or came to nothing. */
  leave(presence: Presence, link: Connection | null): void {
    if (link !== null) presence.links.delete(link)
    if (presence.links.size > 0) return
    const key = addressKey(presence.sender)
    if (this.present.get(key) === presence) this.present.delete(key)
    for (const settle of presence.askers) settle('gone')
  }

  /** Closes all connections with this peer, whichever side opened them. */
  disconnect(peer: Address, failure: PeerFailure): void {
    for (const link of this.present.get(addressKey(peer))?.links ?? []) link.destroy(failure)
  }

  isThere(peer: Address): boolean {
    return this.present.has(addressKey(peer))
  }

  /** Whether the process that came first under this name is still there: then there are two. */
  askFirst(twin: Sender, done: (answer: PresenceAnswer) => void): void {
    const first = this.present.get(addressKey(twin))
    if (first === undefined) return done('gone')
    const settle = (answer: PresenceAnswer): void => {
      clearTimeout(timer)
      if (!first.askers.delete(settle)) return
      if (answer === 'there') this.onTwin(twin)
      done(answer)
    }
    const timer = setTimeout(settle, PEER_ASK_MS, 'silent')
    first.askers.add(settle)
    for (const link of first.links) link.ask(() => settle('there'))
  }
}
