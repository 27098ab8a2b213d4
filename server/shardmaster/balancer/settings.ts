// The balancer's replicated settings, which are part of the fleet's, and its status for operators.

export const NO_BALANCER_YET = 'the balancer needs cluster version 5: see shardctl upgrade'

export const HOLD_MS_DEFAULT = 3_600_000
export const HOLD_MS_MAX = 7 * 86_400_000

export type BalancerSettings = {
  readonly isOn: boolean
  /** How long a shard stays where a person has moved it. */
  readonly holdMs: number
}

export const BALANCER_OFF: BalancerSettings = { isOn: false, holdMs: HOLD_MS_DEFAULT }

/** A defragmentation that the balancer has ordered. `at` is in ms since 1970. */
export type OrderedDefrag = { readonly gid: number; readonly replica: number; readonly at: number }

/** `blocked` needs an operator. */
export const BALANCER_STATES = ['off', 'resting', 'waiting', 'running', 'blocked'] as const

export type BalancerStatus = {
  readonly state: (typeof BALANCER_STATES)[number]
  /** What the balancer does, why it does nothing, or what it would do if it were on. */
  readonly reason: string
}

/** What the balancer could cure, whether it is on or off. */
export type Curable = {
  /** How far a group is from an even share, as a fraction of it; 0 unless a move would help. */
  readonly bytesSkew: number
  readonly loadSkew: number
  /** The free pages of all stores that are worth a defragmentation. */
  readonly reclaimableBytes: number
}

export type BalancerView = BalancerSettings & BalancerStatus & Curable
