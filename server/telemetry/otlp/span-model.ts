// The names in Shardglass's traces: what nodes write, the archive indexes, and pages and commands read.
// Conventions for consensus do not exist; so they are our own, below `shardglass.`, dotted lower case.
// Keys and values are never in a span; a shard's number is.

import * as crypto from 'node:crypto'
import { withoutLabel } from '../../replica/session-label.ts'

/** Span names. A name is also the span's kind in the archive. */
export const SPAN = {
  /** One Paxos instance, written by the leader that proposed in its slot; root of its own trace. */
  instance: 'paxos.instance',
  /** An acceptor's own view of one instance: refused, slow, sampled or asked for. */
  accept: 'paxos.accept',
  election: 'paxos.election',
  /** One leader's time, from its election until it stepped down; in the trace of the election. */
  leadership: 'paxos.leadership',
  /** Others vote in a group: from the proposal until it holds, by the leader that brought it about. */
  members: 'paxos.members',
  /** A replica learned slots from another one's log. */
  catchUp: 'paxos.catch_up',
  /** A replica took over another one's store. */
  snapshot: 'paxos.snapshot',
  /** A replica's start: log read, store opened, until it is ready. */
  recovery: 'node.recovery',
  /** One group's way through one configuration: heard of, in its log, all shards settled. */
  reconfiguration: 'shardkv.reconfiguration',
  /** One shard's move; `shardglass.side` tells giver from taker. Both are in one trace. */
  handoff: 'shardkv.handoff',
  /** A change of keys in several groups; `shardglass.side` tells home from the others. All are in one trace. */
  atomic: 'shardkv.atomic',
  /** A join, leave or move, on the shardmaster that decided it. */
  change: 'shardmaster.change',
  /** One client request on the node that received it. */
  request: 'request',
  /** A leader's periodic report of the shards that its group serves. */
  ownership: 'audit.ownership',
  /** The digest of a configuration that a group has decided or adopted. */
  configuration: 'audit.configuration',
  /** The comparisons of a group's states since the previous such span. */
  comparison: 'audit.comparison',
  /** A moved shard's checksums at its source and at its destination. */
  checksum: 'audit.checksum',
} as const

export const AUDIT_CHECKS = ['quorum', 'ownership', 'configuration', 'state', 'handoff'] as const

/** Of the archive's response to an export: the audit's logical time (traces/ownership-reports.ts). */
export const AUDIT_STAMP_HEADER = 'Shardglass-Audit-Stamp'

export type SpanName = (typeof SPAN)[keyof typeof SPAN]

/** Attributes. Times in µs, sizes in bytes, unless the name says otherwise. */
export const ATTR = {
  // Of the resource: which process wrote it (with service.name = shardkv | shardmaster,
  // service.namespace = cluster, service.instance.id = kv1a or host:port).
  group: 'shardglass.group',
  replica: 'shardglass.replica',
  /** Set by the archive on a span that came without the peer token: the name of its token. */
  sender: 'shardglass.sender',
  // Of instances.
  slot: 'shardglass.slot',
  /** `round.replica`. */
  ballot: 'shardglass.ballot',
  /** own | inherited | noop. */
  origin: 'shardglass.origin',
  /** accept_only (phase 1 was done for all slots before) | full. */
  path: 'shardglass.path',
  commands: 'shardglass.batch.commands',
  bytes: 'shardglass.batch.bytes',
  quorum: 'shardglass.quorum',
  members: 'shardglass.members',
  // Of an `accepted` event, and of paxos.accept.
  acceptor: 'shardglass.acceptor',
  /** How long after the proposal it was asked, where that was later. */
  asked: 'shardglass.asked_us',
  /** From receipt to the durable record, on the acceptor's clock. */
  durable: 'shardglass.durable_us',
  /** From receipt until the answer left, on the acceptor's clock. */
  answered: 'shardglass.answered_us',
  isQuorum: 'shardglass.made_quorum',
  /** What a refusing acceptor had promised. */
  promised: 'shardglass.promised',
  /** ok | a reason in words (ballot, lease, behind, noQuorum, …). */
  outcome: 'shardglass.outcome',
  reason: 'shardglass.reason',
  // Of handoffs and configurations.
  shard: 'shardglass.shard',
  config: 'shardglass.config',
  /** giver | taker; of an atomic change home | other. */
  side: 'shardglass.side',
  from: 'shardglass.from_group',
  to: 'shardglass.to_group',
  keys: 'shardglass.keys',
  shardBytes: 'shardglass.shard.bytes',
  chunks: 'shardglass.chunks',
  /** Of what every replica of a group sees: whether the one that wrote the span led then. */
  isLeader: 'shardglass.is_leader',
  gained: 'shardglass.shards.gained',
  lost: 'shardglass.shards.lost',
  /** join | leave | move. */
  op: 'shardglass.op',
  actor: 'shardglass.actor',
  moved: 'shardglass.shards.moved',
  groups: 'shardglass.groups',
  // Of requests. The key is there as a keyed hash only.
  keyHash: 'shardglass.key_hash',
  /** Of a slow or failed batch or transaction, comma-separated. Absent if there are too many. */
  keyHashes: 'shardglass.key_hashes',
  shards: 'shardglass.shards',
  /** The group that should have served a request that has no slot. */
  targetGroup: 'shardglass.target_group',
  /** The first part of the span: the client's earlier attempts, and their main error. */
  retried: 'shardglass.retried_us',
  retryCause: 'shardglass.retry_cause',
  /** quorum | lease | stale | log. */
  readPath: 'shardglass.read_path',
  attempts: 'shardglass.attempts',
  /** Of an attempt. */
  took: 'shardglass.took_us',
  /** The group and slot that decided a write; of a read, up to where it saw. */
  decidedGroup: 'shardglass.decided.group',
  decidedSlot: 'shardglass.decided.slot',
  // Of a thinned instance, in place of its events: `replica:arrived after start/durable/answered` in
  // µs, and where it was asked later `/asked`, comma-separated, and the other times after the start.
  acceptors: 'shardglass.acceptors',
  proposedAfter: 'shardglass.proposed_us',
  decidedAfter: 'shardglass.decided_us',
  appliedAfter: 'shardglass.applied_us',
  /**
   * Between nodes and the archive alone, in place of the events of an instance that has no others than
   * these: µs from its start until it was queued, proposed, decided, applied, each plus one, 0 for
   * never; then for each `accepted` event its acceptor, µs from the start, and durable_us,
   * answered_us, asked_us. Whoever asks the archive gets the events.
   */
  packed: 'shardglass.events',
  // Of elections, members, catch-ups, snapshots, recoveries.
  /** Replicas that vote, and that did before: `0, 1, 3`. */
  voters: 'shardglass.voters',
  votersBefore: 'shardglass.voters.before',
  /** log | snapshot. */
  source: 'shardglass.source',
  peer: 'shardglass.peer',
  peerGroup: 'shardglass.peer.group',
  entries: 'shardglass.entries',
  promises: 'shardglass.promises',
  inherited: 'shardglass.inherited',
  noops: 'shardglass.noops',
  leaderBefore: 'shardglass.leader.before',
  slotFrom: 'shardglass.slot.from',
  slotTo: 'shardglass.slot.to',
  // Of the audit's evidence.
  /** The id of the group's formation, which a forced recovery changes. */
  log: 'shardglass.log',
  digest: 'shardglass.config.digest',
  /** Counts the ownership reports of one process. */
  sequence: 'shardglass.sequence',
  stamp: 'shardglass.stamp',
  shardCount: 'shardglass.shards.count',
  /** `0-31,40`. */
  served: 'shardglass.shards.served',
  comparisons: 'shardglass.comparisons',
  /** Replicas in the latest comparison, and those that differ from the majority. */
  compared: 'shardglass.replicas.compared',
  different: 'shardglass.replicas.different',
  sourceChecksum: 'shardglass.checksum.source',
  destinationChecksum: 'shardglass.checksum.destination',
} as const

/** Events inside spans, each with its own time. */
export const EVENT = {
  /** Instance: the oldest command of the batch came in; accepts left; a quorum; run here. */
  queued: 'queued',
  proposed: 'proposed',
  /** With acceptor, asked_us, durable_us, answered_us; the time is the leader's, at the answer's arrival. */
  accepted: 'accepted',
  refused: 'refused',
  resent: 'resent',
  /** The leader ceased to lead: what is decided there, the next one tells. */
  abandoned: 'abandoned',
  decided: 'decided',
  applied: 'applied',
  /** Election: the leader was missed; votes; won, lost. */
  suspected: 'suspected',
  prepare: 'prepare',
  promise: 'promise',
  won: 'won',
  lost: 'lost',
  /** Configuration: known to the leader, in this group's log, every shard where it belongs. */
  heard: 'heard',
  adopted: 'adopted',
  settled: 'settled',
  /** Handoff: on the giver planned, chunk…, frozen, chunk…, acknowledged, released, swept; on the taker
   * awaited, chunk…, installed. */
  planned: 'planned',
  frozen: 'frozen',
  awaited: 'awaited',
  chunk: 'chunk',
  installed: 'installed',
  acknowledged: 'acknowledged',
  released: 'released',
  cancelled: 'cancelled',
  swept: 'swept',
  /** Atomic change: another shard holds its keys for it, and has done or undone its part. */
  held: 'held',
  finished: 'finished',
  /** Request: passed on, asked again. */
  attempt: 'attempt',
  /** Recovery: log and store were read; all that is decided is applied, and a leader known. */
  recovered: 'recovered',
  ready: 'ready',
  /** Ownership: shards served without a break since the previous report, and the other served ones. */
  stillServes: 'still_serves',
  serves: 'serves',
} as const

export type TraceIds = { readonly traceId: string; readonly spanId: string }

/**
 * Ids of an instance's trace, which anyone can compute: the log is named by its group's formation.
 * Each leader that proposes in the slot writes its own span there, told apart by the ballot.
 */
export function instanceIds(log: LogName, slot: number, ballot: string): TraceIds {
  const traceId = instanceTraceId(log, slot)
  return { traceId, spanId: spanIdOf(`${traceId}/${ballot}`) }
}

/** A group's log: another formation of the same group is another log. */
export type LogName = {
  readonly cluster: string
  readonly gid: number
  readonly formation: string
}

/** An election's trace; the leader's time is in it too. */
export function electionTraceId(log: LogName, ballot: string): string {
  return digest('election', log.cluster, log.gid, log.formation, ballot).slice(0, 32)
}

/** `number`: of the change among all of the group's members. */
export function membersTraceId(log: LogName, number: number): string {
  return digest('members', log.cluster, log.gid, log.formation, number).slice(0, 32)
}

/**
 * Begins with 16 bits of the log and 32 of the slot: neighbours in a log are neighbours in an index,
 * which then grows at its end and is not written all over. The rest is as good as drawn.
 */
export function instanceTraceId(log: LogName, slot: number): string {
  const { cluster, gid, formation } = log
  const place = (slot % 2 ** 32).toString(16).padStart(8, '0')
  return logMark(log) + place + digest('instance', cluster, gid, formation, slot).slice(0, 20)
}

let latest: { readonly log: LogName; readonly mark: string } | null = null

/** Of the log that was asked for last it is known: a node asks for its own, slot after slot. */
function logMark(log: LogName): string {
  if (latest?.log !== log) {
    latest = { log, mark: digest('log', log.cluster, log.gid, log.formation).slice(0, 4) }
  }
  return latest.mark
}

/** One trace for a shard's move, into which both groups write. */
export function handoffTraceId(cluster: string, config: number, shard: number): string {
  return digest('handoff', cluster, config, shard).slice(0, 32)
}

/** One trace for a change of keys in several groups, by the request that asked for it; the span is that of home. */
export function atomicIds(
  cluster: string,
  { client, number }: { readonly client: string; readonly number: number },
): TraceIds {
  const traceId = digest('atomic', cluster, withoutLabel(client), number).slice(0, 32)
  return { traceId, spanId: spanIdOf(`atomic/${traceId}`) }
}

/** One trace for a configuration: the change that made it, and each group's way through it. */
export function configTraceId(cluster: string, config: number): string {
  return digest('config', cluster, config).slice(0, 32)
}

/** One trace for all of the audit's evidence about a subject. */
export function auditTraceId(cluster: string, ...subject: readonly (string | number)[]): string {
  return digest('audit', cluster, ...subject).slice(0, 32)
}

/** The span of that name and author inside a computed trace. */
export function spanIdOf(name: string): string {
  return sha256(name).slice(0, 16)
}

function digest(...parts: readonly (string | number)[]): string {
  return sha256(parts.join('/'))
}

/** Half the time where Node has it in one call (from 20.12 on). */
function sha256(text: string): string {
  if (typeof crypto.hash === 'function') return crypto.hash('sha256', text, 'hex')
  return crypto.createHash('sha256').update(text).digest('hex')
}
