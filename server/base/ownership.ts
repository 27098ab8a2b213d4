// The types of a leader's report on which shards its group serves. The audit compares these reports
// across groups.

/** The shards that a group serves, and the configuration by which it does. */
export type Ownership = {
  /** The number of the configuration. */
  readonly config: number
  /** A hash of the configuration, by which the audit compares the groups' copies. */
  readonly digest: string
  readonly shardCount: number
  /** Served shard → a tag that changes if the shard stops being served and comes back. */
  readonly served: ReadonlyMap<number, string>
}

/** A leader's report: the ownership as of the applied `slot`, under its `ballot`. */
export type Attestation = Ownership & {
  readonly ballot: string
  readonly slot: number
  /**
   * The latest time at which no newer leader can have existed, because a quorum acknowledged a
   * message sent then. In µs of the monotonic clock.
   */
  readonly confirmedAt: number
}

/** Ownership is audited for shard numbers below this: a report must fit into one span. */
export const AUDITED_SHARDS_MAX = 50_000
