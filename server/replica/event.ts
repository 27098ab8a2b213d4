// The events of the replica layer: state comparisons, changes of the cluster version, and skipped
// batches.

import type { Slot } from '../base/contract.ts'

export type CompareEvent =
  /**
   * The leader has finished a comparison. `different` lists the replicas that differ from the
   * majority; it is null if no checksum had a majority.
   */
  | {
      readonly type: 'statesCompared'
      readonly slot: Slot
      readonly answered: readonly number[]
      readonly different: readonly number[] | null
    }
  /** This replica's state differs from the majority's, and must no longer be used. */
  | { readonly type: 'stateDiffers'; readonly slot: Slot }

/** All slots after `slot` are applied under cluster version `rules`. */
export type RulesEvent = {
  readonly type: 'rulesChanged'
  readonly slot: Slot
  readonly rules: number
  readonly isLeader: boolean
}

/** The decided batch in `slot` had no effect: it came after a later leader's (batch-order.ts). */
export type BatchEvent = {
  readonly type: 'batchSkipped'
  readonly slot: Slot
  readonly commands: number
  readonly isLeader: boolean
}

declare module '../base/contract.ts' {
  interface Events {
    readonly compare: CompareEvent
    readonly rules: RulesEvent
    readonly batches: BatchEvent
  }
}
