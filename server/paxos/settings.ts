// The protocol's timeouts and limits in one object, so that tests and the simulation can vary them.
// Times are in µs. base/limits.ts gives the reasons for the defaults.

import * as limits from '../base/limits.ts'

export type Settings = {
  readonly heartbeat: number
  /** The heartbeat interval of a leader that has proposed recently. */
  readonly heartbeatBusy: number
  /** How long a proposal counts as recent. */
  readonly busy: number
  /** The range of the learned election timeout (timeouts.ts). */
  readonly electionMin: number
  readonly electionLongest: number
  /** The range of the random time that is added to `electionMin`. It grows with the timeout. */
  readonly electionSpread: number
  /** A calm group has replaced a leader that is silent for this long. */
  readonly electionMax: number
  /** After hearing from its leader, a follower promises no other candidate for this long. */
  readonly leaseHold: number
  /** How much of `leaseHold` the leader relies on, allowing for clock drift. */
  readonly leaseUse: number
  /** The shortest timeout after which an accept is resent. */
  readonly resendMin: number
  /** The interval at which a calm group repeats a message. It grows with the election timeout. */
  readonly resend: number
  /** Whether a busy leader sends accepts at once to only a quorum. */
  readonly isThrifty: boolean
  /** Accepts for followers that a quorum does not need are held back for this long (thrifty.ts). */
  readonly spareHold: number
  /** Held-back accepts are sent early once they exceed this size. */
  readonly spareBytes: number
  /** The shortest timeout after which a leader that sent to only a quorum sends to all. */
  readonly thriftyTimeoutMin: number
  /** The range of the time after which the leader announces a decision that no message has carried. */
  readonly decideNotice: number
  readonly decideNoticeMax: number
  /** A gap in the log must last this long before it is fetched, since accepts can be reordered. */
  readonly fetchDelay: number
  readonly fetchBytes: number
  /** The most chunks of the retained log in flight to one peer (log-stream.ts). */
  readonly fetchWindow: number
  /** A candidate that lags by this many slots gets no promise. */
  readonly candidateLag: number
  /** The interval between hellos during bootstrap. */
  readonly hello: number
  /** The interval at which a follower pings its leader. */
  readonly leaderPing: number
  readonly batchOps: number
  readonly batchBytes: number
  /**
   * A batch waits for the previous slot if the round trip's floor is at most this. 0: never.
   */
  readonly batchWaitRoundTrip: number
  /** A batch of this many bytes does not wait for more commands. */
  readonly batchWaitBytes: number
  /** The longest interval between small batches while the group's processes are busy. */
  readonly batchIntervalMax: number
  /** This many reads do not wait for more before their confirmation round. */
  readonly batchWaitReads: number
  readonly pipelineSlots: number
  readonly pipelineBytes: number
  /** The limits of the slice of decided slots that one step applies (apply-lag.ts). */
  readonly applyCommands: number
  readonly applyBytes: number
  /** The interval at which a backlogged store is checked. */
  readonly storePoll: number
  readonly queueOps: number
  readonly queueBytes: number
  /** The most reads that may wait for the next confirmation round, or for slots to be applied. */
  readonly reads: number
  readonly retainedSlots: number
  readonly retainedBytes: number
  /** The retention limits while a peer needs the log after a snapshot. */
  readonly snapshotLogSlots: number
  readonly snapshotLogBytes: number
  readonly snapshotChunkBytes: number
  /** A snapshot that no peer has used for this long is closed. */
  readonly snapshotIdle: number
  /** The interval between comparisons of the replicas' state under writes (replica/compare.ts). */
  readonly compare: number
  /** The interval between comparisons while nothing is written. */
  readonly compareQuiet: number
  /** The pause after the whole state was compared. */
  readonly comparePause: number
  /** The interval between comparisons if nothing was written during the last full pass. */
  readonly compareIdle: number
  /** The interval at which the leader polls the cluster versions that its members support. */
  readonly versionPoll: number
  /** The slots between a membership change and its taking effect. Part of the log's format. */
  readonly membersWindow: number
  /** How long a learner must stay caught up before it is promoted. */
  readonly promoteAfter: number
  /** How long a voter must be silent before a new incarnation of it takes over its vote. */
  readonly replaceAfter: number
  /** Whether each read is confirmed by a quorum, or may rely on the leader's lease. */
  readonly readPath: 'quorum' | 'lease'
}

const MS = 1000

export const DEFAULT_SETTINGS: Settings = {
  heartbeat: limits.HEARTBEAT_MS * MS,
  heartbeatBusy: limits.HEARTBEAT_BUSY_MS * MS,
  busy: limits.BUSY_MS * MS,
  electionMin: limits.ELECTION_TIMEOUT_MIN_MS * MS,
  electionMax: limits.ELECTION_TIMEOUT_MAX_MS * MS,
  electionLongest: limits.ELECTION_TIMEOUT_LONGEST_MS * MS,
  electionSpread: limits.ELECTION_SPREAD_MS * MS,
  leaseHold: limits.LEASE_MS * MS,
  leaseUse: Math.floor(limits.LEASE_MS * MS * (1 - limits.CLOCK_DRIFT_MAX)),
  resendMin: limits.RESEND_MIN_MS * MS,
  resend: limits.RESEND_MS * MS,
  isThrifty: true,
  spareHold: limits.SPARE_HOLD_MS * MS,
  spareBytes: limits.SPARE_BYTES,
  thriftyTimeoutMin: limits.VOTERS_PATIENCE_MIN_MS * MS,
  decideNotice: 5 * MS,
  decideNoticeMax: 25 * MS,
  fetchDelay: limits.FETCH_DELAY_MS * MS,
  fetchBytes: limits.FETCH_BYTES_MAX,
  fetchWindow: limits.FETCH_WINDOW_CHUNKS,
  candidateLag: limits.CANDIDATE_LAG_SLOTS_MAX,
  hello: limits.HELLO_MS * MS,
  leaderPing: limits.LEADER_CALL_MS * MS,
  batchOps: limits.BATCH_OPS_MAX,
  batchBytes: limits.BATCH_BYTES_MAX,
  batchWaitRoundTrip: limits.GATHER_MS * MS,
  batchWaitBytes: limits.GATHER_BYTES,
  batchIntervalMax: limits.GATHER_INTERVAL_MS_MAX * MS,
  batchWaitReads: limits.GATHER_READS,
  pipelineSlots: limits.PIPELINE_SLOTS_MAX,
  pipelineBytes: limits.PIPELINE_BYTES_MAX,
  applyCommands: limits.APPLY_SLICE_COMMANDS,
  applyBytes: limits.APPLY_SLICE_BYTES,
  storePoll: limits.STORE_POLL_MS * MS,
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
  comparePause: limits.COMPARE_REST_MS * MS,
  compareIdle: limits.COMPARE_IDLE_MS * MS,
  versionPoll: limits.RULES_ASK_MS * MS,
  membersWindow: limits.MEMBERS_WINDOW_SLOTS,
  promoteAfter: limits.LEARNER_LEVEL_MS * MS,
  replaceAfter: limits.FORMER_SILENCE_MS * MS,
  readPath: 'quorum',
}
