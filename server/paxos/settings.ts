// The protocol's times and bounds as one value, so that a simulation can draw others: µs, slots, bytes.

import * as limits from '../base/limits.ts'

export type Settings = {
  readonly heartbeat: number
  /** Interval of heartbeats during `busy` after a proposal. */
  readonly heartbeatBusy: number
  readonly busy: number
  readonly electionMin: number
  readonly electionMax: number
  /** Timeouts for a leader that had no silence above `steadyGap` during the last `steady`. */
  readonly electionSoonMin: number
  readonly electionSoonMax: number
  readonly steadyGap: number
  readonly steady: number
  /** A follower gives no vote to others for this time after it heard a leader. */
  readonly leaseHold: number
  /** The part of `leaseHold` that a leader uses: clocks may drift. */
  readonly leaseUse: number
  /** An accept without an answer is sent again: after as long as answers take, within these. */
  readonly resendMin: number
  readonly resend: number
  /** Followers whose vote is not needed are told of new slots after so long, or so many bytes. */
  readonly spareHold: number
  readonly spareBytes: number
  /** Those whose vote is needed are late after this: everybody is asked, … */
  readonly votersPatienceMin: number
  readonly votersPatience: number
  /** … and for so long at once, up to the second when they are late again and again. */
  readonly askAllMin: number
  readonly askAll: number
  /** Interval at which a candidate asks silent replicas again. */
  readonly electionAsk: number
  readonly ownDisk: number
  /** The leader tells a decision after this time if no other message has carried it. */
  readonly decideNotice: number
  readonly fetchDelay: number
  /** A request for decided slots is repeated after the first of these, then doubled up to the second. */
  readonly fetchTimeoutMin: number
  readonly fetchTimeout: number
  readonly fetchBytes: number
  readonly candidateLag: number
  readonly hello: number
  /** Between two calls of a follower to its leader, unasked. */
  readonly leaderCall: number
  /** A leader that no quorum called for this time steps down: others cannot reach it. */
  readonly leaderUncalled: number
  readonly batchOps: number
  readonly batchBytes: number
  /** Where followers usually answer within this time, a batch waits for the slot before; 0: for nothing. */
  readonly gather: number
  /** A batch of so many bytes waits for nobody. */
  readonly gatherBytes: number
  /** A confirmation of so many reads waits for no more. */
  readonly gatherReads: number
  readonly pipelineSlots: number
  readonly pipelineBytes: number
  readonly queueOps: number
  readonly queueBytes: number
  readonly reads: number
  readonly retainedSlots: number
  readonly retainedBytes: number
  /** The same behind a snapshot that is being fetched. */
  readonly snapshotLogSlots: number
  readonly snapshotLogBytes: number
  readonly snapshotChunkBytes: number
  readonly snapshotIdle: number
  /**
   * Between two comparisons of a part of the state: under writes, without, once all of it was compared, and
   * while it then stays as it is.
   */
  readonly compare: number
  readonly compareQuiet: number
  readonly compareRest: number
  readonly compareIdle: number
  /** Between two questions which rules the members know. */
  readonly rulesAsk: number
  /** Slots from a change of members to the first in which it holds: part of the log's format. */
  readonly membersWindow: number
  /** For so long a new member must have been level before it gets a vote, … */
  readonly learnerLevel: number
  /** … and a former life silent before it loses its own. */
  readonly formerSilence: number
  readonly readPath: 'quorum' | 'lease'
}

const MS = 1000

export const DEFAULT_SETTINGS: Settings = {
  heartbeat: limits.HEARTBEAT_MS * MS,
  heartbeatBusy: limits.HEARTBEAT_BUSY_MS * MS,
  busy: limits.BUSY_MS * MS,
  electionMin: limits.ELECTION_TIMEOUT_MIN_MS * MS,
  electionMax: limits.ELECTION_TIMEOUT_MAX_MS * MS,
  electionSoonMin: limits.ELECTION_SOON_MIN_MS * MS,
  electionSoonMax: limits.ELECTION_SOON_MAX_MS * MS,
  steadyGap: limits.STEADY_GAP_MS * MS,
  steady: limits.STEADY_MS * MS,
  leaseHold: limits.LEASE_MS * MS,
  leaseUse: Math.floor(limits.LEASE_MS * MS * (1 - limits.CLOCK_DRIFT_MAX)),
  resendMin: limits.RESEND_MIN_MS * MS,
  resend: limits.RESEND_MS * MS,
  spareHold: limits.SPARE_HOLD_MS * MS,
  spareBytes: limits.SPARE_BYTES,
  votersPatienceMin: limits.VOTERS_PATIENCE_MIN_MS * MS,
  votersPatience: limits.VOTERS_PATIENCE_MS * MS,
  askAllMin: limits.ASK_ALL_MIN_MS * MS,
  askAll: limits.ASK_ALL_MS * MS,
  electionAsk: limits.ELECTION_ASK_MS * MS,
  ownDisk: limits.OWN_DISK_TIMEOUT_MS * MS,
  decideNotice: 5 * MS,
  fetchDelay: limits.FETCH_DELAY_MS * MS,
  fetchTimeoutMin: limits.FETCH_TIMEOUT_MIN_MS * MS,
  fetchTimeout: limits.FETCH_TIMEOUT_MS * MS,
  fetchBytes: limits.FETCH_BYTES_MAX,
  candidateLag: limits.CANDIDATE_LAG_SLOTS_MAX,
  hello: limits.HELLO_MS * MS,
  leaderCall: limits.LEADER_CALL_MS * MS,
  leaderUncalled: limits.LEADER_UNCALLED_MS * MS,
  batchOps: limits.BATCH_OPS_MAX,
  batchBytes: limits.BATCH_BYTES_MAX,
  gather: limits.GATHER_MS * MS,
  gatherBytes: limits.GATHER_BYTES,
  gatherReads: limits.GATHER_READS,
  pipelineSlots: limits.PIPELINE_SLOTS_MAX,
  pipelineBytes: limits.PIPELINE_BYTES_MAX,
  queueOps: limits.QUEUE_OPS_MAX,
  queueBytes: limits.QUEUE_BYTES_MAX,
  reads: limits.READS_MAX,
  retainedSlots: limits.LOG_RETAINED_SLOTS,
  retainedBytes: limits.LOG_RETAINED_BYTES,
  snapshotLogSlots: limits.SNAPSHOT_LOG_SLOTS,
  snapshotLogBytes: limits.SNAPSHOT_LOG_BYTES,
  snapshotChunkBytes: limits.SNAPSHOT_CHUNK_BYTES,
  snapshotIdle: limits.SNAPSHOT_IDLE_MS * MS,
  compare: limits.COMPARE_MS * MS,
  compareQuiet: limits.COMPARE_QUIET_MS * MS,
  compareRest: limits.COMPARE_REST_MS * MS,
  compareIdle: limits.COMPARE_IDLE_MS * MS,
  rulesAsk: limits.RULES_ASK_MS * MS,
  membersWindow: limits.MEMBERS_WINDOW_SLOTS,
  learnerLevel: limits.LEARNER_LEVEL_MS * MS,
  formerSilence: limits.FORMER_SILENCE_MS * MS,
  readPath: 'quorum',
}
