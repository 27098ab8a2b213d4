// Reports a shardkv replica's disk to the balancer, and takes its orders to defragment. Both pass
// through the group's leader, which knows best whether the group can spare a replica.

import type { Address, Message, Sender } from '../../base/contract.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import {
  DEFRAG_ORDER_MS,
  DISK_REPORT_STALE_MS,
  type DiskUsage,
  type GroupDisks,
  hasMargin,
  type ReplicaReport,
} from '../../shardmaster/balancer/messages.ts'
import { RESPONSIVE_MICROS } from '../../shardmaster/fleet/controller-survey.ts'
import { needsRecovery } from '../../shardmaster/fleet/observe.ts'

export type DiskReporterOptions = {
  readonly status: () => ReplicaStatus
  readonly isDraining: () => boolean
  /** Returns null with storage in memory. */
  readonly usage: () => DiskUsage | null
  readonly defragment: () => void
  /** The shardmasters' replica ids. */
  readonly shardmasters: () => readonly number[]
  readonly send: (to: readonly Address[], message: Message) => void
  /** The monotonic clock. */
  readonly nowMs: () => number
}

type Order = Extract<Message, { type: 'defragment' }>

export class DiskReporter {
  private readonly options: DiskReporterOptions
  /** A follower's incarnation → its last report. A learner may have the replica id of a voter. */
  private readonly heard = new Map<
    string,
    { readonly report: ReplicaReport; readonly at: number }
  >()
  private isStopped = false

  constructor(options: DiskReporterOptions) {
    this.options = options
  }

  /** Call it every DISK_REPORT_EVERY_MS, and when a defragmentation has ended. */
  report(): void {
    if (this.isStopped) return
    const { send, shardmasters } = this.options
    const status = this.options.status()
    const { gid, role, leader } = status
    if (gid === 0) return
    if (role === 'leader') {
      const to = shardmasters().map(replica => ({ gid: 0, replica }))
      send(to, { type: 'groupDisks', ...this.groupOf(status) })
    } else if (role === 'follower' && leader !== null)
      send([{ gid, replica: leader }], { type: 'replicaReport', report: this.ownOf(status) })
  }

  /** Call it before the store closes. */
  stop(): void {
    this.isStopped = true
  }

  /** Returns true if the message was for the reporter, and must not reach the core. */
  intercepts(from: Sender, message: Message): boolean {
    if (message.type === 'replicaReport') this.onReport(from, message.report)
    else if (message.type === 'defragment') this.onOrder(from, message)
    else return false
    return true
  }

  private onReport({ incarnation }: Sender, report: ReplicaReport): void {
    const before = this.heard.get(incarnation)?.report ?? report
    this.heard.set(incarnation, { report, at: this.options.nowMs() })
    if (before.disk?.defrags !== report.disk?.defrags) this.report()
  }

  private onOrder(from: Sender, order: Order): void {
    if (this.isStopped) return
    const { nowMs, send, defragment } = this.options
    const status = this.options.status()
    const { gid, replica, role, leader } = status
    if (from.gid === 0) {
      const isCurrent = Math.abs(nowMs() - order.reportedAt) < DEFRAG_ORDER_MS
      if (role !== 'leader' || !isCurrent || !hasMargin(this.groupOf(status))) return
      if (order.replica === replica) defragment()
      else send([{ gid, replica: order.replica }], order)
    } else if (from.gid === gid && from.replica === leader) defragment()
  }

  private ownOf(status: ReplicaStatus): ReplicaReport {
    const { usage, isDraining } = this.options
    const isReady = status.isReady && !isDraining() && !needsRecovery(status)
    return { replica: status.replica, disk: usage(), isReady }
  }

  private groupOf(status: ReplicaStatus): GroupDisks {
    const sentAt = Math.floor(this.options.nowMs())
    for (const [incarnation, { at }] of this.heard)
      if (sentAt - at >= DISK_REPORT_STALE_MS) this.heard.delete(incarnation)
    const replicas = status.members.flatMap(({ incarnation, silentMicros }) => {
      if (incarnation === status.incarnation) return this.ownOf(status)
      const isResponding = (silentMicros ?? 0) < RESPONSIVE_MICROS
      return (isResponding && this.heard.get(incarnation)?.report) || []
    })
    return { sentAt, voters: status.members.length, replicas }
  }
}
