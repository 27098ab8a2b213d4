// The background tasks of the shardmasters' leader: creating configuration 0, and expiring idle
// sessions. Both go through the log, and are safe to propose twice.

import {
  INIT_RETRY_MS,
  INIT_RULES_MS,
  SESSION_EXPIRY_INTERVAL_MS,
  SESSION_EXPIRY_PAUSE_MS,
  SESSION_EXPIRY_STEP,
  SESSION_FORGET_MS,
  SESSION_IDLE_MS,
} from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import { encodeCommand } from './command.ts'
import type { Partitioner } from './config/config.ts'
import type { ShardmasterReply } from './operation.ts'
import { previewExpiry } from './sessions.ts'
import type { ShardmasterState } from './state.ts'

type Context = MachineContext<ShardmasterReply>

const NEVER = Number.POSITIVE_INFINITY

export class BackgroundTasks {
  private readonly state: ShardmasterState
  private readonly initCommand: Uint8Array
  /** When to propose configuration 0, µs. */
  private initAt = NEVER
  /** Whether configuration 0 is held back until the newest cluster version is in effect. */
  private isAwaitingRules = false
  /** When the next step of the session scan is due, µs. */
  private expiryAt = NEVER
  /** The client after which the next step of the session scan begins; '' to start. */
  private after = ''

  constructor(
    state: ShardmasterState,
    options: { readonly shardCount: number; readonly partitioner: Partitioner },
  ) {
    this.state = state
    this.initCommand = encodeCommand({ type: 'init', ...options })
  }

  /** When the next task is due, in µs of the monotonic clock; Infinity on followers. */
  get wakeAt(): number {
    return Math.min(this.initAt, this.expiryAt)
  }

  onLeadership(context: Context): void {
    const { micros } = context.now
    this.initAt = NEVER
    this.isAwaitingRules = false
    if (context.isLeader && this.state.history.latest === null) this.beginCluster(context)
    this.expiryAt = context.isLeader ? micros + SESSION_EXPIRY_INTERVAL_MS * 1000 : NEVER
    this.after = ''
    this.onTick(context)
  }

  /**
   * Requests the newest cluster version and schedules configuration 0. A new cluster can start at
   * that version, because it has no data to stay compatible with.
   */
  private beginCluster({ now, rules }: Context): void {
    rules.change({ rules: rules.newest, without: [] })
    this.isAwaitingRules = rules.current.number < rules.newest
    this.initAt = now.micros + (this.isAwaitingRules ? INIT_RULES_MS * 1000 : 0)
  }

  onApplied(context: Context): void {
    const { current, newest } = context.rules
    if (this.isAwaitingRules && current.number === newest) this.init(context)
  }

  private init(context: Context): void {
    this.isAwaitingRules = false
    this.initAt = context.now.micros + INIT_RETRY_MS * 1000
    context.propose(this.initCommand, null)
  }

  onTick(context: Context): void {
    const { micros } = context.now
    if (this.state.history.latest !== null) this.initAt = NEVER
    if (this.initAt <= micros) this.init(context)
    if (this.expiryAt <= micros) this.expire(context)
  }

  /** Runs one step of the scan for idle sessions. Steps follow quickly until all were seen. */
  private expire(context: Context): void {
    const step = { after: this.after, limit: SESSION_EXPIRY_STEP }
    const seen = previewExpiry(context.store, { ...step, wallMs: context.now.wallMs })
    if (seen.isNeeded) {
      const bounds = { idleMs: SESSION_IDLE_MS, forgetMs: SESSION_FORGET_MS }
      context.propose(encodeCommand({ type: 'expire', ...step, ...bounds }), null)
    }
    this.after = seen.next
    const waitMs = this.after === '' ? SESSION_EXPIRY_INTERVAL_MS : SESSION_EXPIRY_PAUSE_MS
    this.expiryAt = context.now.micros + waitMs * 1000
  }
}
