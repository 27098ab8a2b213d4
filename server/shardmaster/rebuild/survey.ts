// Collects the groups' reports of their configurations and shards, from which lost shardmaster
// state is rebuilt. A survey is not replicated and needs no leader, because the preview of a forced
// recovery comes from a replica that has lost its majority.

import type { Address } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupReport, Reservation } from './messages.ts'
import type { Reports } from './placement.ts'

type Context = Pick<MachineContext<never>, 'now' | 'send' | 'rules' | 'self'>
type Received = { readonly gid: number; readonly report: GroupReport; readonly at: number }

/** How long a survey waits for reports. Every running group polls at least twice in this time. */
export const SURVEY_MICROS = 3_000_000
/** How long a survey stays open, and how long a report remains valid. */
const KEEP_MICROS = 5_000_000

export class Survey {
  /** The sender's `gid/replica` → its latest report. */
  private readonly received = new Map<string, Received>()
  /** The configuration number that the groups are asked to reserve, if any. */
  private reservation: Reservation | null = null
  private openedAt = 0
  private closesAt = Number.NEGATIVE_INFINITY

  /** Starts or extends the survey on all shardmasters, since a group polls only one of them. */
  open(reservation: Reservation | null, context: Context): void {
    const { rules, self, send } = context
    this.join(reservation, context)
    const others = rules.members().filter(({ replica }) => replica !== self.replica)
    const to = others.map(({ replica }) => ({ gid: 0, replica }))
    if (to.length > 0) send(to, { type: 'survey', reservation })
  }

  /** Starts or extends the survey on this shardmaster only. */
  join(reservation: Reservation | null, { now: { micros } }: Context): void {
    if (micros >= this.closesAt) {
      this.close()
      this.openedAt = micros
    }
    this.reservation = reservation ?? this.reservation
    this.closesAt = micros + KEEP_MICROS
  }

  close(): void {
    this.received.clear()
    this.reservation = null
    this.closesAt = Number.NEGATIVE_INFINITY
  }

  hasWaited(micros: number): boolean {
    return micros - this.openedAt >= SURVEY_MICROS
  }

  /** Requests a report from a group that has just sent a message, if the survey is open. */
  ask({ gid, replica }: Address, { now, send }: Context): void {
    if (now.micros >= this.closesAt) return
    send([{ gid, replica }], { type: 'survey', reservation: this.reservation })
  }

  onReport(from: Address, report: GroupReport, context: Context): void {
    const { gid, replica } = from
    const at = context.now.micros
    if (at >= this.closesAt) return
    this.received.set(`${gid}/${replica}`, { gid, report, at })
    this.ask(from, context)
  }

  /** The most current report of each group. */
  reports(micros: number): Reports {
    const fresh = [...this.received.values()].filter(({ at }) => micros - at < KEEP_MICROS)
    return new Map(fresh.sort(byCurrency).map(({ gid, report }) => [gid, report]))
  }
}

/**
 * Orders reports from least to most current. Recoveries are compared first: a recovered group
 * supersedes its former replicas, even if those still have a leader.
 */
function byCurrency(a: Received, b: Received): number {
  const adopted = ({ report }: Received): number => report.configs[0]?.num ?? -1
  return (
    a.report.recoveredIn - b.report.recoveredIn ||
    adopted(a) - adopted(b) ||
    Number(a.report.isLeader) - Number(b.report.isLeader) ||
    a.at - b.at
  )
}
