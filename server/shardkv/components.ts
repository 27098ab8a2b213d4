// The lifecycle that the components of a shardkv machine share, and the list that drives it.
//
// Each event of the machine is two passes over the list: one hook on every component, then a
// second. Within a pass the order of the list is the order of replies, proposals and messages.
//
// Most steps of a replica never reach the machine, so the earliest timer is cached. A component
// does nothing to keep that cache right: each pass, and each other entry into the machine, drops it.

import { assert, isStrict } from '../base/assert.ts'
import type { MachineContext } from '../base/machine.ts'
import type { StoreReader } from '../base/store.ts'
import type { ShardkvReply } from './wire/reply.ts'

type Context = MachineContext<ShardkvReply>
type Hook = (context: Context) => void

/** A component has only the hooks that it needs. */
export type Component = {
  /** Rebuilds what is kept in memory: at startup, and after a snapshot was installed. */
  readonly load?: (store: StoreReader) => void
  /** Runs when leadership is gained or lost, to drop the work in flight. */
  readonly reset?: Hook
  /** Runs when all components have been reset. */
  readonly afterReset?: Hook
  /** Runs on every replica after commands were applied. */
  readonly onApplied?: Hook
  /** Follows `onApplied`, on the leader only. */
  readonly onAppliedAsLeader?: Hook
  /** Runs on every replica when time has passed. */
  readonly tick?: Hook
  /** Follows `tick`, on the leader only. */
  readonly tickAsLeader?: Hook
  /** When the component needs its next tick, in µs; Infinity: never. */
  readonly wakeAt?: () => number
}

/** A component whose `hook` runs on the leader, both after an apply and on a tick. */
export function leaderWork(hook: Hook): Component {
  return { onAppliedAsLeader: hook, tickAsLeader: hook }
}

/**
 * A component whose `hook` runs after an apply, on a tick and after a change of leadership. Any of
 * these may end a waiting request.
 */
export function onEveryEvent(hook: Hook): Component {
  return { afterReset: hook, onApplied: hook, tick: hook }
}

export class Components {
  /** The hooks by name, collected once so that a step skips the components that lack a hook. */
  private readonly hooks
  /** The earliest timer, in µs; null if a component may have changed its own since. */
  private earliest: number | null = null
  /** The timers behind `earliest`. Kept only with strict assertions. */
  private timers: readonly number[] = []

  constructor(components: readonly Component[]) {
    this.hooks = {
      load: components.flatMap(({ load }) => load ?? []),
      reset: components.flatMap(({ reset }) => reset ?? []),
      afterReset: components.flatMap(({ afterReset }) => afterReset ?? []),
      onApplied: components.flatMap(({ onApplied }) => onApplied ?? []),
      onAppliedAsLeader: components.flatMap(({ onAppliedAsLeader }) => onAppliedAsLeader ?? []),
      tick: components.flatMap(({ tick }) => tick ?? []),
      tickAsLeader: components.flatMap(({ tickAsLeader }) => tickAsLeader ?? []),
      wakeAt: components.flatMap(({ wakeAt }) => wakeAt ?? []),
    } satisfies Record<keyof Component, unknown>
  }

  load(store: StoreReader): void {
    this.earliest = null
    for (const load of this.hooks.load) load(store)
  }

  onLeadership(context: Context): void {
    this.earliest = null
    for (const hook of this.hooks.reset) hook(context)
    for (const hook of this.hooks.afterReset) hook(context)
  }

  onApplied(context: Context): void {
    this.earliest = null
    for (const hook of this.hooks.onApplied) hook(context)
    if (context.isLeader) for (const hook of this.hooks.onAppliedAsLeader) hook(context)
  }

  tick(context: Context): void {
    this.earliest = null
    for (const hook of this.hooks.tick) hook(context)
    if (context.isLeader) for (const hook of this.hooks.tickAsLeader) hook(context)
  }

  /** Call this when a component runs outside its hooks, where it may set or clear a timer. */
  invalidateTimers(): void {
    this.earliest = null
  }

  wakeAt(): number {
    if (isStrict) this.assertTimersKnown()
    this.earliest ??= this.pollTimers()
    return this.earliest
  }

  private pollTimers(): number {
    let earliest = Number.POSITIVE_INFINITY
    for (const wakeAt of this.hooks.wakeAt) earliest = Math.min(earliest, wakeAt())
    return earliest
  }

  /** Compares each timer, since the earliest one would mostly hide a change of another. */
  private assertTimersKnown(): void {
    const timers = this.hooks.wakeAt.map(wakeAt => wakeAt())
    const isKnown = this.earliest === null || timers.every((at, index) => at === this.timers[index])
    assert(isKnown, 'no timer of a component changes unnoticed')
    this.timers = timers
  }
}
