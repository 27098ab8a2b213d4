// Keeps the agent's decision on readiness (decision.ts), and logs and reports its changes.
// Overrides are kept in memory alone, so that a restarted machine has to prove itself again.

import type { Log } from '../../../../server/process/log.ts'
import type { MachineReport } from '../../../../server/shardmaster/fleet/report.ts'
import {
  type Decision,
  decide,
  type Facts,
  isSameWait,
  type Subject,
  UNPROVEN,
  type Wait,
  withOverride,
} from './decision.ts'

/** A machine may have a hundred replicas, and the text goes into log lines and probes' events. */
const REASONS_LISTED = 8

export class Readiness {
  private readonly facts: () => Facts
  private readonly log: Log
  private decision = UNPROVEN
  /** In ms of the monotonic clock; null while it is ready. The wait for admission does not count. */
  private unreadySince: number | null = null

  constructor(facts: () => Facts, log: Log) {
    this.facts = facts
    this.log = log
  }

  /** Decides on the current facts. */
  check(): Decision {
    const [before, facts] = [this.decision, this.facts()]
    this.decision = decide(before, facts)
    const { blocking, overridden } = this.decision
    if (blocking.length === 0 || facts.state.assignment === null) this.unreadySince = null
    else this.unreadySince ??= performance.now()
    for (const wait of before.overridden) {
      if (overridden.some(one => isSameWait(one, wait))) continue
      this.log('info', 'an override of readiness has ended', { was: wait.reason })
    }
    if (blocking.length === 0 && before.blocking.length > 0)
      this.log('info', 'the machine is ready')
    if (blocking.length > 0 && before.blocking.length === 0 && before.isProven && !facts.isStopping)
      this.log('warn', 'the machine is not ready', { reason: textOf(blocking) })
    return this.decision
  }

  /** `actor` is the name of the operator's token. */
  override(subjects: readonly Subject[], actor: string): Decision {
    const before = this.check()
    this.decision = withOverride(before, subjects)
    for (const { reason } of this.decision.overridden.slice(before.overridden.length))
      this.log('warn', 'an operator has overridden readiness', { actor, despite: reason })
    return this.check()
  }

  report(): Pick<MachineReport, 'unreadyMs' | 'isOverridden'> {
    const { overridden } = this.check()
    const since = this.unreadySince
    return {
      ...(since !== null && { unreadyMs: Math.round(performance.now() - since) }),
      ...(overridden.length > 0 && { isOverridden: true }),
    }
  }
}

export function textOf(waits: readonly Wait[]): string {
  const more = waits.length > REASONS_LISTED ? [`${waits.length - REASONS_LISTED} more`] : []
  return [...reasonsOf(waits.slice(0, REASONS_LISTED)), ...more].join('; ')
}

export function reasonsOf(waits: readonly Wait[]): readonly string[] {
  return waits.map(({ reason }) => reason)
}
