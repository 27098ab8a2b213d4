// The names and ids in Shardglass's traces, shared by nodes, the archive, the dashboard and
// shardctl. OpenTelemetry has no conventions for consensus, so the names are our own, under
// `shardglass.`. Spans never contain keys or values, only shard numbers and keyed hashes.

import { hash } from 'node:crypto'
import { withoutLabel } from '../../replica/session-label.ts'
import type { HistoryEntry } from '../../shardmaster/fleet/step.ts'

/** Span names. A name is also the span's kind in the archive. */
export const SPAN = {
  /** One Paxos instance, written by the leader that proposed in its slot; root of its own trace. */
  instance: 'paxos.instance',
  /**
   * An acceptor's view of one instance. It is written if the acceptor rejected or was slow, or
   * while an operator has turned on deep tracing.
   */
  accept: 'paxos.accept',
  election: 'paxos.election',
  /** One leadership, from its election until the leader stepped down; in the election's trace. */
  leadership: 'paxos.leadership',
  /**
   * A membership change, from its proposal until it takes effect; written by the proposing leader.
   */
  members: 'paxos.members',
  /** A replica learned slots from another one's log. */
  catchUp: 'paxos.catch_up',
  /** A snapshot transfer between two replicas. */
  snapshot: 'paxos.snapshot',
  /** A replica's start, from reading its log and store until it is ready. */
  recovery: 'node.recovery',
  /**
   * One group's progress through one configuration: received, logged, and all handoffs complete.
   */
  reconfiguration: 'shardkv.reconfiguration',
  /** One side of a shard's handoff, named by `shardglass.side`; in its configuration's trace. */
  handoff: 'shardkv.handoff',
  /**
   * One shard's part of a transaction across groups. Coordinator and participants are in one trace.
   */
  atomic: 'shardkv.atomic',
  /** A join, leave or move, on the shardmaster that decided it. */
  change: 'shardmaster.change',
  /** A form that was posted to the dashboard; in the trace of the configuration that it led to. */
  action: 'dashboard.action',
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
  /** A step of the controller, an operator's action on machines, or a machine's admission. */
  fleet: 'shardmaster.fleet',
  /** A sampled write at its leader, with the events of its instance; in the caller's trace. */
  write: 'shardkv.write',
  /** A sampled caller's wait for a client's lock; in the caller's trace. */
  lockWait: 'shardkv.lock_wait',
} as const

export const AUDIT_CHECKS = ['quorum', 'ownership', 'configuration', 'state', 'handoff'] as const

/**
 * A header of the archive's response to an export. It holds the archive's logical clock, by which
 * the audit orders ownership reports (traces/ownership-reports.ts).
 */
export const AUDIT_STAMP_HEADER = 'Shardglass-Audit-Stamp'

export type SpanName = (typeof SPAN)[keyof typeof SPAN]

/** Attribute names. Times are in µs and sizes in bytes, unless the name says otherwise. */
export const ATTR = {
  // Resource attributes, which identify the writing process. Beside them are service.name (shardkv
  // or shardmaster), service.namespace (the cluster) and service.instance.id (kv1a or host:port).
  group: 'shardglass.group',
  replica: 'shardglass.replica',
  /** The name of the token that sent a span. The archive sets it unless that was the peer token. */
  sender: 'shardglass.sender',
  // Attributes of instances.
  slot: 'shardglass.slot',
  /** The ballot, as `round.replica`. */
  ballot: 'shardglass.ballot',
  /** Where the value came from: `own` (this leader), `inherited` (an earlier one) or `noop`. */
  origin: 'shardglass.origin',
  /** Which phases ran: `accept_only` (the election's phase 1 covered the slot) or `full`. */
  path: 'shardglass.path',
  commands: 'shardglass.batch.commands',
  bytes: 'shardglass.batch.bytes',
  quorum: 'shardglass.quorum',
  members: 'shardglass.members',
  // Attributes of an `accepted` event, and of paxos.accept.
  acceptor: 'shardglass.acceptor',
  /** The delay between the proposal and the accept to this acceptor, if it was sent later. */
  asked: 'shardglass.asked_us',
  /** The time from receiving the accept until it was durable, on the acceptor's clock. */
  durable: 'shardglass.durable_us',
  /** The time from receiving the accept until the response was sent, on the acceptor's clock. */
  answered: 'shardglass.answered_us',
  isQuorum: 'shardglass.made_quorum',
  /** The ballot that a rejecting acceptor had promised. */
  promised: 'shardglass.promised',
  /** How the operation ended: `ok`, or a reason such as `ballot`, `lease` or `noQuorum`. */
  outcome: 'shardglass.outcome',
  reason: 'shardglass.reason',
  // Attributes of handoffs and configurations.
  shard: 'shardglass.shard',
  config: 'shardglass.config',
  /**
   * The writer's role. In a handoff: `giver` (source) or `taker` (destination). In a transaction:
   * `home` (coordinator), `other` (participant) or `waiter` (waiting for a lock).
   */
  side: 'shardglass.side',
  from: 'shardglass.from_group',
  to: 'shardglass.to_group',
  keys: 'shardglass.keys',
  shardBytes: 'shardglass.shard.bytes',
  chunks: 'shardglass.chunks',
  /** Whether the writing replica was the leader, for events that every replica sees. */
  isLeader: 'shardglass.is_leader',
  gained: 'shardglass.shards.gained',
  lost: 'shardglass.shards.lost',
  /** The operation of a configuration change (`join`, `leave`, `move`, …) or of a request. */
  op: 'shardglass.op',
  actor: 'shardglass.actor',
  /** Why the controller took a step: `repair`, `spread`, … */
  purpose: 'shardglass.purpose',
  moved: 'shardglass.shards.moved',
  groups: 'shardglass.groups',
  // Attributes of requests. A key appears only as a keyed hash.
  keyHash: 'shardglass.key_hash',
  /** The name of the client's token. */
  token: 'shardglass.token',
  /** The keyspace of an etcd call. */
  keyspace: 'shardglass.keyspace',
  /**
   * The hashes of the keys of a slow or failed batch or transaction, comma-separated. Absent if
   * there are too many.
   */
  keyHashes: 'shardglass.key_hashes',
  shards: 'shardglass.shards',
  /** The group that should have served a request which reached no slot. */
  targetGroup: 'shardglass.target_group',
  /** The time that the client spent on earlier attempts, which is the first part of the span. */
  retried: 'shardglass.retried_us',
  /** The main error of those earlier attempts. */
  retryCause: 'shardglass.retry_cause',
  /** The time for which a request waited on purpose, and for what: `lock` or `change`. */
  waited: 'shardglass.waited_us',
  waitedFor: 'shardglass.waited_for',
  /** The name of the token that held the lock for most of a wait. */
  lockHolder: 'shardglass.lock.holder',
  /** How a read was served: `quorum`, `lease`, `stale` or `log`. */
  readPath: 'shardglass.read_path',
  attempts: 'shardglass.attempts',
  /** The duration of one attempt. */
  took: 'shardglass.took_us',
  /** The group and slot that decided a write, or the last slot that a read saw. */
  decidedGroup: 'shardglass.decided.group',
  decidedSlot: 'shardglass.decided.slot',
  // Under load, an instance's span is *thinned*: it has these attributes instead of events.
  // `acceptors` is a comma-separated list of `replica:arrival/durable/answered[/asked]` in µs. The
  // arrivals and the three other attributes count from the span's start.
  acceptors: 'shardglass.acceptors',
  proposedAfter: 'shardglass.proposed_us',
  decidedAfter: 'shardglass.decided_us',
  appliedAfter: 'shardglass.applied_us',
  /**
   * A compact form of an ordinary instance's events, sent only to the archive, which unpacks it.
   * First come the µs from the start until queued, proposed, decided and applied, each plus one, or
   * 0 for never. Then, for each `accepted` event: its acceptor, µs from the start, durable_us,
   * answered_us and asked_us.
   */
  packed: 'shardglass.events',
  // Attributes of elections, membership changes, catch-ups, snapshots and recoveries.
  /** The voters after and before a membership change: `0, 1, 3`. */
  voters: 'shardglass.voters',
  votersBefore: 'shardglass.voters.before',
  /** The source of a catch-up: `log` or `snapshot`. */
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
  // Attributes of the audit's evidence.
  /** The id of the group's log, which a forced recovery changes. */
  log: 'shardglass.log',
  digest: 'shardglass.config.digest',
  /** Counts the ownership reports of one process. */
  sequence: 'shardglass.sequence',
  stamp: 'shardglass.stamp',
  shardCount: 'shardglass.shards.count',
  /** The shards that a group serves, as ranges such as `0-31,40`. */
  served: 'shardglass.shards.served',
  comparisons: 'shardglass.comparisons',
  /** The replicas in the latest comparison. */
  compared: 'shardglass.replicas.compared',
  /** The compared replicas that differ from the majority. */
  different: 'shardglass.replicas.different',
  sourceChecksum: 'shardglass.checksum.source',
  destinationChecksum: 'shardglass.checksum.destination',
} as const

/** Events inside spans, each with its own time. */
export const EVENT = {
  /**
   * Instance: `queued` is the arrival of the batch's oldest command, and `proposed` the sending of
   * its accepts.
   */
  queued: 'queued',
  proposed: 'proposed',
  /** An acceptor's response, timed by the leader at its arrival. */
  accepted: 'accepted',
  refused: 'refused',
  resent: 'resent',
  /** The leader stepped down before the decision. The next leader's span has the outcome. */
  abandoned: 'abandoned',
  decided: 'decided',
  applied: 'applied',
  /** Election: from the leader's timeout, through the promises, to the result. */
  suspected: 'suspected',
  prepare: 'prepare',
  promise: 'promise',
  won: 'won',
  lost: 'lost',
  /** Configuration: received by the leader, logged by the group, and all its handoffs complete. */
  heard: 'heard',
  adopted: 'adopted',
  settled: 'settled',
  /** Configuration: its seats and addresses were logged before it could be adopted. */
  members: 'members',
  /**
   * Handoff. Source: planned, chunk…, frozen, chunk…, acknowledged, released, swept. Destination:
   * awaited, chunk…, installed.
   */
  planned: 'planned',
  frozen: 'frozen',
  awaited: 'awaited',
  chunk: 'chunk',
  installed: 'installed',
  acknowledged: 'acknowledged',
  released: 'released',
  cancelled: 'cancelled',
  swept: 'swept',
  /** Transaction: a participant has locked its keys, and later committed or aborted its part. */
  held: 'held',
  finished: 'finished',
  /** Request: one attempt at a replica, local or forwarded. */
  attempt: 'attempt',
  /**
   * Recovery: the log and store were read; then all decided slots are applied and a leader is
   * known.
   */
  recovered: 'recovered',
  ready: 'ready',
  /** Ownership: the shards served without a break since the previous report. */
  stillServes: 'still_serves',
  /** Ownership: the other shards that are served now. */
  serves: 'serves',
} as const

export type TraceIds = { readonly traceId: string; readonly spanId: string }

/**
 * The ids of an instance's span, which any process can compute from the log and the slot. Each
 * leader that proposes in the slot writes its own span into that trace, identified by its ballot.
 */
export function instanceIds(log: LogName, slot: number, ballot: string): TraceIds {
  const traceId = instanceTraceId(log, slot)
  return { traceId, spanId: spanIdOf(`${traceId}/${ballot}`) }
}

/**
 * Identifies a group's log. `formation` changes when the group is recovered or bootstrapped anew.
 */
export type LogName = {
  readonly cluster: string
  readonly gid: number
  readonly formation: string
}

/** The trace of an election, which also holds the span of the resulting leadership. */
export function electionTraceId(log: LogName, ballot: string): string {
  return digest('election', log.cluster, log.gid, log.formation, ballot).slice(0, 32)
}

/** The trace of a membership change. `number` counts the log's membership changes. */
export function membersTraceId(log: LogName, number: number): string {
  return digest('members', log.cluster, log.gid, log.formation, number).slice(0, 32)
}

/**
 * The trace of an instance. Its id begins with 16 bits for the log and 32 for the slot, so that
 * consecutive slots are adjacent in the archive's index and inserts append to it. The rest is a
 * hash.
 */
export function instanceTraceId(log: LogName, slot: number): string {
  const { cluster, gid, formation } = log
  const place = (slot % 2 ** 32).toString(16).padStart(8, '0')
  return logMark(log) + place + digest('instance', cluster, gid, formation, slot).slice(0, 20)
}

let latest: { readonly log: LogName; readonly mark: string } | null = null

/** The 16-bit prefix of a log's trace ids. The last one is cached, since every slot needs it. */
function logMark(log: LogName): string {
  if (latest?.log !== log) {
    latest = { log, mark: digest('log', log.cluster, log.gid, log.formation).slice(0, 4) }
  }
  return latest.mark
}

/**
 * One trace for a transaction across groups, derived from its request id. The span id is the
 * coordinator's.
 */
export function atomicIds(
  cluster: string,
  { client, number }: { readonly client: string; readonly number: number },
): TraceIds {
  const traceId = digest('atomic', cluster, withoutLabel(client), number).slice(0, 32)
  return { traceId, spanId: spanIdOf(`atomic/${traceId}`) }
}

/** One trace for a configuration: the click and the change, each group's progress, the handoffs. */
export function configTraceId(cluster: string, config: number): string {
  return digest('config', cluster, config).slice(0, 32)
}

/** The trace of an entry in the fleet's history. Revisions may repeat after a recovery. */
export function fleetTraceId(cluster: string, { revision, at }: HistoryEntry): string {
  return digest('fleet', cluster, revision, at).slice(0, 32)
}

/** One trace for all of the audit's evidence about a subject. */
export function auditTraceId(cluster: string, ...subject: readonly (string | number)[]): string {
  return digest('audit', cluster, ...subject).slice(0, 32)
}

/** A span id derived from a name that is unique within its trace. */
export function spanIdOf(name: string): string {
  return hash('sha256', name).slice(0, 16)
}

function digest(...parts: readonly (string | number)[]): string {
  return hash('sha256', parts.join('/'))
}
