// The handshake between replicas: the headers that identify a replica when it opens a channel or
// sends a POST, and their checks. Nothing is read from a connection before these pass. Messages
// carry no sender of their own.

import { createHash, timingSafeEqual } from 'node:crypto'
import type { Address, Sender } from '../base/contract.ts'
import { FLOOR_VERSION, RULES } from '../base/rules.ts'
import { integer, object, type Schema, text } from '../base/schema.ts'

export type PeerIdentity = {
  readonly self: Sender
  /** The random id of this process, which exposes a duplicate process (starts.ts). */
  readonly start: string
  readonly cluster: string
  readonly peerTokens: PeerTokens
  /** How often the local data directory has been started (rollback-detection.ts). */
  readonly count: number
  /** Returns the group's vote histories as JSON (vote-history.ts), for peers in the group. */
  readonly votes?: () => string | undefined
  /** Returns the cluster version that is or will soon be in force. Peers must support it. */
  readonly leastRules: () => number
  /** This process expects to be reached at the URL that its peers have for its replica id. */
  readonly isListed?: boolean
}

/**
 * The tokens that replicas use among themselves. The first is sent, and all are accepted. There are
 * two during a rotation.
 */
export type PeerTokens = () => readonly [string, ...string[]]

/** Headers as node:http gives them: lower-case names. */
export type PeerHeaders = Readonly<Record<string, string | readonly string[] | undefined>>

/** An inclusive range of supported versions. */
export type Range = { readonly from: number; readonly to: number }

/** The versions that a peer supports. */
export type Versions = {
  /** The highest wire version that both sides support. */
  readonly wire: number
  /** The wire versions (versions of the message set) that the peer supports. */
  readonly wires: Range
  /** The cluster versions that the peer supports (base/rules.ts). */
  readonly rules: Range
}

/** What a peer says about itself in the handshake; see PeerIdentity for the fields. */
export type PeerHello = {
  readonly from: Sender
  readonly start: string
  /** How often the peer's data directory has been started, or 0 if the peer does not count. */
  readonly count: number
  readonly votes?: string
  readonly isListed?: boolean
  readonly versions: Versions
}

export type Checked =
  | ({ readonly type: 'sender' } & PeerHello)
  | { readonly type: 'refused'; readonly status: number; readonly detail: string }

/** The largest replica id that `addressKey` can pack. */
const REPLICA_MAX = 65_535
const GID_MAX = 2 ** 31 - 1
const COUNT_MAX = 2 ** 31 - 1
const INCARNATION = /^[0-9a-f]{1,64}$/

/** The JSON schema of a sender's address and incarnation. */
export const senderSchema: Schema<Sender> = object<Sender>({
  gid: integer(0, GID_MAX),
  replica: integer(0, REPLICA_MAX),
  incarnation: text(64, INCARNATION),
})

/** A number that identifies an address, for use as a map key. */
export function addressKey(address: Address): number {
  return address.gid * (REPLICA_MAX + 1) + address.replica
}

/**
 * The headers of a request to a peer. With `to`, the receiver can detect that the URL leads to the
 * wrong replica.
 */
export function peerHeaders(identity: PeerIdentity, to: Address | null): Record<string, string> {
  return {
    ...tokenHeader(identity),
    ...ownHeaders(identity, to),
    ...(to === null ? {} : { 'shardglass-to': `${to.gid}/${to.replica}` }),
  }
}

export function tokenHeader(identity: Pick<PeerIdentity, 'peerTokens'>): Record<string, string> {
  return { authorization: `Bearer ${identity.peerTokens()[0]}` }
}

/** The version of the framing on channels. It is not negotiated: both sides must have the same. */
export const FRAMES_VERSION = '3'

export function speaksFrames(headers: PeerHeaders): boolean {
  return headers['shardglass-frames'] === FRAMES_VERSION
}

/** The wire versions that this build supports. */
const WIRES: Range = { from: 6, to: 6 }
const NUMBERS = RULES.map(({ number }) => number)
const OWN_RULES: Range = { from: Math.min(...NUMBERS), to: Math.max(...NUMBERS) }
const RANGE = /^(\d{1,4})-(\d{1,4})$/

export const VERSION_HEADERS = {
  'shardglass-wire': `${WIRES.from}-${WIRES.to}`,
  'shardglass-rules': `${OWN_RULES.from}-${OWN_RULES.to}`,
}

/** Parses a peer's version headers. Returns null if the two sides share no wire version. */
export function versionsOf(headers: PeerHeaders): Versions | null {
  const wires = rangeIn(headers['shardglass-wire'])
  const rules = rangeIn(headers['shardglass-rules'])
  if (wires === null || rules === null) return null
  const wire = Math.min(WIRES.to, wires.to)
  return wire >= Math.max(WIRES.from, wires.from) ? { wire, wires, rules } : null
}

/** Why a peer that lacks the floor (replica/floor.ts) is refused; null for any other peer. */
export function floorRefusal(headers: PeerHeaders): string | null {
  if ((rangeIn(headers['shardglass-rules'])?.to ?? 0) >= FLOOR_VERSION) return null
  return 'releases before 0.6.0 cannot run beside this one: stop all machines and start this release on each, or upgrade to 0.6.0 first and run shardctl upgrade finish'
}

function rangeIn(header: PeerHeaders[string]): Range | null {
  const [, from, to] = typeof header === 'string' ? (RANGE.exec(header) ?? []) : []
  return Number(from) <= Number(to) ? { from: Number(from), to: Number(to) } : null
}

/**
 * The HTTP status that rejects a duplicate: another process has the same address and incarnation.
 */
export const DUPLICATE_STATUS = 423

/** Rejects another incarnation of a replica while that replica responds at its own URL. */
export const ID_IN_USE = {
  status: 409,
  detail: 'another process with this replica id runs at the address of the replica',
}

/** The headers by which this process identifies itself, without the token. */
export function ownHeaders(identity: PeerIdentity, to: Address | null): Record<string, string> {
  const { self, start, cluster, count } = identity
  const votes = to === null || to.gid === self.gid ? identity.votes?.() : undefined
  return {
    'shardglass-cluster': cluster,
    'shardglass-gid': String(self.gid),
    'shardglass-replica': String(self.replica),
    'shardglass-incarnation': self.incarnation,
    'shardglass-start': start,
    ...(count === 0 ? {} : { 'shardglass-count': String(count) }),
    ...(votes === undefined ? {} : { 'shardglass-votes': votes }),
    ...(identity.isListed === true && { 'shardglass-listed': '1' }),
    'shardglass-frames': FRAMES_VERSION,
    ...VERSION_HEADERS,
  }
}

/** Checks the response to a dial. Returns null if it is not from the intended replica. */
export function checkResponder(
  identity: PeerIdentity,
  headers: PeerHeaders,
  target: Address | null,
): PeerHello | null {
  const sender = senderOf(identity, headers)
  if (sender.type === 'refused' || headers['shardglass-cluster'] !== identity.cluster) return null
  if (target === null || addressKey(target) === addressKey(sender.from)) return sender
  return null
}

/** Authenticates and identifies the sender of a channel request or POST. */
export function checkPeer(identity: PeerIdentity, headers: PeerHeaders): Checked {
  const { self, cluster, peerTokens } = identity
  const isKnown = peerTokens().some(token => isSame(headers.authorization, `Bearer ${token}`))
  if (!isKnown) return refused(401, 'peer token')
  if (headers['shardglass-cluster'] !== cluster) return refused(403, 'another cluster')
  const to = headers['shardglass-to']
  if (to !== undefined && to !== `${self.gid}/${self.replica}`) {
    return refused(421, `this is replica ${self.gid}/${self.replica}`)
  }
  return senderOf(identity, headers)
}

function senderOf({ self, leastRules }: PeerIdentity, headers: PeerHeaders): Checked {
  const gid = wholeNumber(headers['shardglass-gid'], GID_MAX)
  const replica = wholeNumber(headers['shardglass-replica'], REPLICA_MAX)
  const incarnation = headers['shardglass-incarnation']
  if (gid === null || replica === null) return refused(400, 'Shardglass-Gid or -Replica')
  if (typeof incarnation !== 'string' || !INCARNATION.test(incarnation)) {
    return refused(400, 'Shardglass-Incarnation')
  }
  if (gid === self.gid && replica === self.replica) {
    return refused(409, 'the sender has the address of the receiver')
  }
  const start = headers['shardglass-start']
  if (start !== undefined && (typeof start !== 'string' || !INCARNATION.test(start))) {
    return refused(400, 'Shardglass-Start')
  }
  const belowFloor = floorRefusal(headers)
  if (belowFloor !== null) return refused(426, belowFloor)
  const versions = versionsOf(headers)
  if (versions === null) {
    const own = `${WIRES.from} to ${WIRES.to}`
    return refused(
      426,
      `the sender supports wire formats ${headers['shardglass-wire']}, the receiver ${own}`,
    )
  }
  if (versions.rules.to < leastRules()) {
    const known = `it supports cluster versions ${versions.rules.from} to ${versions.rules.to}`
    return refused(
      426,
      `${known}, but the cluster is at version ${leastRules()}: start a newer release`,
    )
  }
  const count = wholeNumber(headers['shardglass-count'], COUNT_MAX) ?? 0
  const votes = headers['shardglass-votes']
  return {
    type: 'sender',
    from: { gid, replica, incarnation },
    start: start ?? '',
    count,
    ...(typeof votes === 'string' && { votes }),
    ...(headers['shardglass-listed'] === '1' && { isListed: true }),
    versions,
  }
}

function refused(status: number, detail: string): Checked {
  return { type: 'refused', status, detail }
}

function wholeNumber(text: PeerHeaders[string], max: number): number | null {
  if (typeof text !== 'string' || !/^(0|[1-9][0-9]{0,9})$/.test(text)) return null
  const value = Number(text)
  return value <= max ? value : null
}

/** Compares in constant time. */
function isSame(given: PeerHeaders[string], expected: string): boolean {
  if (typeof given !== 'string') return false
  return timingSafeEqual(digest(given), digest(expected))
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
