// The balancer's replicated settings, which are part of the fleet's, and its status for operators.

import {
  described,
  flag,
  measured,
  type ObjectOf,
  object,
  oneOf,
  uint,
  type ValueOf,
} from '../../base/schema.ts'
import { words } from '../config/schema.ts'

export const HOLD_MS_DEFAULT = 3_600_000
export const HOLD_MS_MAX = 7 * 86_400_000

const settingsFields = {
  isOn: flag,
  holdMs: described(uint, 'how long a shard stays after a move by hand'),
}
export type BalancerSettings = ObjectOf<typeof settingsFields>

export const BALANCER_OFF: BalancerSettings = { isOn: false, holdMs: HOLD_MS_DEFAULT }

/** A defragmentation that the balancer has ordered. `at` is in ms since 1970. */
export type OrderedDefrag = { readonly gid: number; readonly replica: number; readonly at: number }

/** `blocked` needs an operator. */
export const BALANCER_STATES = ['off', 'resting', 'waiting', 'running', 'blocked'] as const

const statusFields = {
  state: oneOf(...BALANCER_STATES),
  /** While it is off, what it would do if it were on. */
  reason: described(words, 'what it does, or why it does nothing'),
}
export type BalancerStatus = ObjectOf<typeof statusFields>

/** A fraction of the even share. */
const skew = described(
  measured,
  "a group's distance from an even share; 0 unless a move would help",
)

/** What the balancer could cure, whether it is on or off. */
const curableFields = {
  bytesSkew: skew,
  loadSkew: skew,
  reclaimableBytes: described(measured, {
    type: 'integer',
    description: 'in the stores that are worth a defragmentation',
  }),
}
export type Curable = ObjectOf<typeof curableFields>

export const balancerView = object({ ...settingsFields, ...statusFields, ...curableFields })
export type BalancerView = ValueOf<typeof balancerView>
