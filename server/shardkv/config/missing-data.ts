// Tracks whether the group's data is missing: the shardmasters have another incarnation of the
// group on record (shardmaster/recovery/incarnations.ts). Only the leader polls them, so it notifies its
// followers. Each replica must then fail its readiness check and name the cause to its clients.

import type { MachineContext } from '../../base/machine.ts'
import { flag, type MessageOf, message } from '../../base/schema.ts'
import type { GroupState } from '../state.ts'

type Context = Pick<MachineContext<never>, 'now' | 'event' | 'send' | 'rules' | 'self'>

export const MISSING_DATA_MESSAGES = { dataMissing: message({ isMissing: flag }) }

declare module '../../base/contract.ts' {
  interface Messages {
    readonly missingData: MessageOf<typeof MISSING_DATA_MESSAGES>
  }
}

/**
 * How long the data counts as missing without a new notice: several polls. The flag expires because
 * the message that withdraws it may be lost.
 */
const KEEP_MICROS = 6_000_000
const NEVER = Number.POSITIVE_INFINITY

export class MissingData {
  /** When the flag expires, µs; Infinity while the data is not missing. */
  wakeAt = NEVER
  private readonly state: GroupState

  constructor(state: GroupState) {
    this.state = state
  }

  get isMissing(): boolean {
    return this.wakeAt !== NEVER
  }

  get isEmpty(): boolean {
    return (this.state.config?.num ?? 0) === 0
  }

  /** A description of the problem for operators and clients; null if nothing is missing. */
  get problem(): string | null {
    return this.isMissing ? missingDataText(this.state.gid, this.isEmpty) : null
  }

  /** Sets the flag and sends it to the followers. The leader calls this after each poll. */
  announce(isMissing: boolean, context: Context): void {
    if (!isMissing && !this.isMissing) return
    this.set(isMissing, context)
    const { self, rules, send } = context
    const others = rules.members().filter(({ replica }) => replica !== self.replica)
    const to = others.map(({ replica }) => ({ gid: self.gid, replica }))
    if (to.length > 0) send(to, { type: 'dataMissing', isMissing })
  }

  set(isMissing: boolean, { now, event }: Context): void {
    if (isMissing && !this.isMissing) event({ type: 'dataMissing', isEmpty: this.isEmpty })
    this.wakeAt = isMissing ? now.micros + KEEP_MICROS : NEVER
  }

  tick({ now }: Context): void {
    if (now.micros >= this.wakeAt) this.wakeAt = NEVER
  }
}

export function missingDataText(gid: number, isEmpty: boolean): string {
  const cause = isEmpty
    ? `the data of group ${gid} is missing: its replicas started with empty directories`
    : `group ${gid} runs on data directories that were replaced by others`
  return `${cause}; mount the current ones, or see \`shardctl recover ${gid}\``
}
