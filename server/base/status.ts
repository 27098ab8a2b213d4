// The body of `/v1/status`. A field with a fallback is missing in some release, or is not worth
// losing the whole status for.

import {
  anyList,
  anyText,
  countOrZero,
  listOrEmpty,
  openOneOf,
  orElse,
  orNull,
  textOrEmpty,
} from './lenient-schema.ts'
import {
  anyObject,
  described,
  flag,
  measured,
  nullable,
  type ObjectOf,
  object,
  oneOf,
  opaque,
  optional,
  uint,
} from './schema.ts'

const member = object({
  replica: uint,
  incarnation: textOrEmpty,
  /** On the leader: how many decided slots the member has not applied yet. */
  lagSlots: orNull(uint),
  /** On the leader: µs since the member last responded. */
  silentMicros: orNull(measured),
})

/** The sender of an incoming snapshot, the bytes received, and its size if known. */
export const snapshotFields = { from: countOrZero, bytes: countOrZero, total: optional(uint) }

const replicaFields = {
  gid: uint,
  replica: uint,
  incarnation: textOrEmpty,
  /** `forming`: the group is bootstrapping. `stranger`: a learner, which does not vote. */
  role: openOneOf('forming', 'stranger', 'follower', 'candidate', 'leader'),
  leader: orNull(uint),
  /**
   * µs since the last contact from a leader; 0 on the leader, and null if there was none or it
   * stepped down.
   */
  leaderSilentMicros: orNull(measured),
  ballot: textOrEmpty,
  /** The id of the group's log, which its traces carry. Null until the group has bootstrapped. */
  formation: orNull(anyText),
  rules: object({
    current: described(countOrZero, 'cluster version at which the next slot is applied'),
    newest: described(countOrZero, 'latest cluster version that this release supports'),
  }),
  /** The first slot in the log, and the last one decided, applied, and flushed to the store. */
  slots: object({
    first: countOrZero,
    decided: countOrZero,
    applied: countOrZero,
    durable: countOrZero,
  }),
  members: listOrEmpty(member),
  /** Within the last election timeout, the replica had a leader and was caught up. */
  isReady: flag,
  log: object({ entries: countOrZero, bytes: countOrZero, inFlight: countOrZero }),
  snapshot: optional(
    described(object(snapshotFields), 'progress while it copies the state of another replica'),
  ),
  /** On the leader: commands that wait for a slot, and reads that wait for a confirmation. */
  waiting: object({ commands: uint, reads: uint }),
  /** Too many of the group's disks are full. */
  isGroupFull: optional(described(flag, 'on the leader: writes that add data get 507')),
  /** The state machine's own status. */
  machine: described(anyObject, 'specific to the kind of node'),
}

export const defragFields = {
  state: openOneOf('running', 'done', 'failed'),
  beforeBytes: countOrZero,
  copiedBytes: optional(uint),
  afterBytes: optional(uint),
  error: optional(anyText),
}

export const diskFields = {
  isFull: described(flag, 'only the reserve is left'),
  /** Shards wait to move in. */
  isTight: described(orElse(flag, false), 'less than twice the reserve is left'),
  availableBytes: described(countOrZero, 'until the disk is full'),
  /** What the node keeps free for its own operation. */
  reserveBytes: countOrZero,
  /** What a defragmentation would return. */
  reclaimableBytes: described(countOrZero, 'free pages of the store'),
  defrag: described(nullable(object(defragFields)), 'the latest since the start'),
  lostWrites: described(listOrEmpty(anyText), 'quarantined directories that may hold lost writes'),
}

export const peerFields = {
  gid: uint,
  replica: uint,
  isConnected: flag,
  queuedFrames: uint,
  incarnation: nullable(anyText),
  queuedBytes: uint,
  roundTripMicros: nullable(measured),
  /** Null while there is no connection. */
  versions: described(
    nullable(opaque(anyObject)),
    'wire format in use (wire), and the wire formats (wires) and cluster versions (rules) ' +
      'that the peer supports',
  ),
}

export const statusFields = {
  kind: oneOf('shardmaster', 'shardkv'),
  cluster: anyText,
  version: textOrEmpty,
  commit: textOrEmpty,
  /** Absent while the node copies a store. */
  name: optional(described(anyText, 'the name of the process, as in its log')),
  uptimeSeconds: orElse(measured, 0),
  storage: openOneOf('disk', 'memory'),
  /** Absent with storage in memory. */
  disk: optional(object(diskFields)),
  ...replicaFields,
  peers: optional(
    described(anyList(object(peerFields)), 'replicas to which this one has opened a connection'),
  ),
  links: optional(
    described(
      anyList(object({ replica: uint, state: anyText })),
      'the links to the other replicas of the group, as in /v1/links',
    ),
  ),
  isDraining: optional(flag),
}

export const nodeStatus = object(statusFields)
export const replicaStatus = object(replicaFields)

/** The core's part of the status. */
export type ReplicaStatus = ObjectOf<typeof replicaFields>
/** The replica's status, plus fields of its process. */
export type NodeStatus = ObjectOf<typeof statusFields>
export type DiskStatus = ObjectOf<typeof diskFields>
export type DefragStatus = ObjectOf<typeof defragFields>
