// What a leader can attest about its group, for the audit. Reading it changes nothing.

/** The shards that a group serves, and the configuration by which it does. */
export type Ownership = {
  readonly config: number
  readonly digest: string
  readonly shardCount: number
  /** Served shard → a tag that changes if the shard stops being served and comes back. */
  readonly served: ReadonlyMap<number, string>
}

export type Attestation = Ownership & {
  readonly ballot: string
  readonly slot: number
  /** No later leader existed at this time, since a quorum responded to what was sent then. µs, monotonic. */
  readonly confirmedAt: number
}

/** Ownership is audited for shard numbers below this: a report must fit into one span. */
export const AUDITED_SHARDS_MAX = 50_000
