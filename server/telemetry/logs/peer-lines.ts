// Log lines for the transport's reports about peers: unreachable peers, and misconfigured ones, for
// which the line names the flag to check. Both sides log a rejection, since the operator may read
// only one log.

import { unreachable } from '../../base/assert.ts'
import type { Address, Sender } from '../../base/contract.ts'
import { rejectionCode } from '../../base/released-texts.ts'
import { ID_IN_USE, type PeerNote } from '../../network/transport.ts'
import type { Log } from '../../process/log.ts'
import { error, info, type Line, warn } from './line.ts'
import { RepeatFilter } from './repeat-filter.ts'

type Of<Type extends PeerNote['type']> = Extract<PeerNote, { type: Type }>

export type PeerLines = {
  readonly onNote: (note: PeerNote) => void
  /** Logs that two processes use one data directory. Pass it to the transport's `onDuplicate`. */
  readonly onDuplicate: (peer: Sender | null) => void
}

/** `isManaged`: an agent runs this node, so its addresses are the controller's and no operator's. */
export function peerLines(log: Log, repeats = new RepeatFilter(), isManaged = false): PeerLines {
  const write = (event: string, { level, text, fields }: Line): void => {
    log(level, text, { event, ...fields })
  }
  return {
    onNote: note => {
      const usual = lineOf(note, isManaged)
      const line = isManaged && usual !== null ? managedLine(note, usual) : usual
      const key = keyOf(note)
      if (line !== null && (key === null || repeats.admits(key))) write(note.type, line)
    },
    onDuplicate: peer => {
      if (repeats.admits(`twin ${peer?.gid}/${peer?.replica}`)) write('twin', duplicateLine(peer))
    },
  }
}

/** The key under which repeats of the note are suppressed, or null to log every one. */
function keyOf(note: PeerNote): string | null {
  switch (note.type) {
    case 'peerLost':
    case 'peerBack':
    case 'peerPath':
      return null
    case 'peerRefused':
      // Without a valid token the claimed name may be invented, so log once per address.
      if (note.status === 401) return `${note.type} ${note.from}`
      return `${note.type} ${note.status} ${note.says} ${note.wanted}`
    case 'refusedByPeer':
      return `${note.type} ${note.status} ${note.url}`
    default:
      return unreachable(note)
  }
}

/** The log line for a note, or null for a rejected client that did not claim to be a replica. */
function lineOf(note: PeerNote, isManaged: boolean): Line | null {
  switch (note.type) {
    case 'peerLost':
      return warn('cannot reach a peer', { peer: nameOf(note.peer), reason: note.failure })
    case 'peerBack':
      return info('peer is reachable again', { peer: nameOf(note.peer), afterMs: note.afterMs })
    case 'peerPath':
      if (note.relay === null) return info('stopped relaying to a peer', { url: note.url })
      return warn('the direct link to a peer is broken: relaying through another node', {
        url: note.url,
        relay: note.relay,
      })
    case 'peerRefused':
      return note.says === '?/?' ? null : refusedLine(note, isManaged)
    case 'refusedByPeer':
      return refusedByLine(note, isManaged)
    default:
      return unreachable(note)
  }
}

const SAME_TOKEN = 'all nodes of a cluster need the same --peer-token-file'
const ADDRESSES = 'check the addresses in --peers and --shardmasters'
const MACHINES = 'see shardctl machine list'

/**
 * Rewords the lines that blame flags. A repair gives a port or a replica id to another replica, and
 * its peers learn of that a moment later.
 */
function managedLine(note: PeerNote, line: Line): Line {
  if (note.type !== 'peerRefused' && note.type !== 'refusedByPeer') return line
  const { fields } = line
  if (note.status === 421)
    return info('a connection went to the former address of a replica', fields)
  if (note.status === ID_IN_USE.status)
    return warn(
      'two processes have one replica id, as when a replaced replica has not stopped yet',
      fields,
    )
  return line
}

function refusedLine(note: Of<'peerRefused'>, isManaged: boolean): Line {
  const { status, detail, says, wanted, from } = note
  const code = rejectionCode(detail)
  const fields = { peer: says, ...(from === null ? {} : { from }) }
  if (code === 'tls') return error('rejected a node', { ...fields, reason: detail })
  if (code === 'id-in-use') {
    return error('rejected a stray process: its replica runs at another address', fields)
  }
  switch (status) {
    case 401:
      return error(`rejected a node with a different peer token: ${SAME_TOKEN}`, fields)
    case 403:
      return error(
        `rejected a node of another cluster: ${isManaged ? MACHINES : `${ADDRESSES} there`}`,
        fields,
      )
    case 409:
      return error('rejected a node with the same --gid and --replica as this one', fields)
    case 410:
      return error(
        'rejected a replica whose data directory was rolled back: it must resynchronize',
        fields,
      )
    case 421:
      return error(`rejected a connection meant for another node: ${ADDRESSES} there`, {
        ...fields,
        wanted,
      })
    default:
      return error('rejected a node', { ...fields, reason: detail })
  }
}

function refusedByLine(note: Of<'refusedByPeer'>, isManaged: boolean): Line | null {
  const { status, detail, peer, url } = note
  const code = rejectionCode(detail)
  const fields = { url, ...(peer === null ? {} : { wanted: nameOf(peer) }) }
  if (code === 'tls') {
    return error('cannot connect to a peer', { ...fields, reason: detail })
  }
  if (code === 'id-in-use') {
    return error(
      'another process runs as this replica, at its configured address: stop this one',
      fields,
    )
  }
  switch (status) {
    case 410: // this process exits and logs the reason itself
    case 503: // the peer is stopping, or checking for a duplicate
    case 504:
      return null
    case 401:
    case 429:
      return error(`peer token was rejected: ${SAME_TOKEN}`, fields)
    case 403:
      return error(`peer belongs to another cluster: ${isManaged ? MACHINES : ADDRESSES}`, fields)
    case 409:
      return error('peer has the same --gid and --replica as this node', fields)
    case 421:
      return error(`reached the wrong node: ${ADDRESSES}`, { ...fields, answer: detail })
    case 426:
      return error('this node and a peer run incompatible releases: upgrade the older one', {
        ...fields,
        answer: detail,
      })
    default:
      // A machine that waits with an empty volume has no replica behind its ports.
      return isManaged
        ? warn(`peer is not a replica: ${MACHINES}`, { ...fields, status, answer: detail })
        : error(`peer is not a replica: ${ADDRESSES}`, { ...fields, status, answer: detail })
  }
}

/** The line for a data directory that was copied and started twice. */
function duplicateLine(peer: Sender | null): Line {
  const who = peer === null ? 'this replica' : `replica ${nameOf(peer)}`
  const text = `${who} is running twice: its data directory was copied and started, stop one of the two`
  return error(text, peer === null ? {} : { incarnation: peer.incarnation })
}

function nameOf({ gid, replica }: Address): string {
  return `${gid}/${replica}`
}
