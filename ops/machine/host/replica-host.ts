// The replicas of one host process: starts and stops them as the agent's plan says, and reports.

import { describe } from '../../../server/process/lifecycle.ts'
import { PlannedRestart } from '../../../server/process/planned-restart.ts'
import type { NodeRun } from '../../../server/runtime/node-run.ts'
import { ShardkvHost } from '../../../server/runtime/shardkv-host.ts'
import { obstacleIn } from '../agent/exits.ts'
import type { HostedPlan, HostMessage, HostOrder } from '../agent/host-protocol.ts'
import { ReplicaSlot } from './replica-slot.ts'

export class ReplicaHost {
  /** By gid. */
  readonly slots = new Map<number, ReplicaSlot>()
  readonly host: ShardkvHost
  private readonly send: (message: HostMessage) => void
  private wanted: readonly HostedPlan[] = []
  private sequence = 0
  private isStopping = false

  constructor(run: NodeRun, send: (message: HostMessage) => void) {
    this.host = new ShardkvHost(run)
    this.send = send
    run.onReload(() => {
      for (const { keeper } of this.slots.values()) keeper.reload()
    })
  }

  obey({ sequence, plan, restartsOutdated }: HostOrder): void {
    this.sequence = sequence
    if (plan !== undefined) {
      this.wanted = plan.replicas
      this.followPlan()
    }
    if (restartsOutdated) for (const slot of this.slots.values()) slot.restartIfOutdated()
    this.report()
  }

  async stop(): Promise<void> {
    this.isStopping = true
    await Promise.all([...this.slots.values()].map(slot => slot.stop()))
  }

  private followPlan(): void {
    if (this.isStopping) return
    for (const [gid, slot] of this.slots) {
      if (!slot.isStopping && !this.wanted.some(plan => plan.gid === gid)) void this.remove(slot)
    }
    for (const plan of this.wanted) {
      const slot = this.slots.get(plan.gid)
      if (slot === undefined) this.add(plan)
      else slot.plan = plan
    }
  }

  private add(plan: HostedPlan): void {
    const { gid } = plan
    const onFailure = (error: unknown): void =>
      this.send(
        error instanceof PlannedRestart
          ? { type: 'restart', gid }
          : { type: 'failure', gid, obstacle: obstacleIn(describe(error)) },
      )
    this.slots.set(gid, new ReplicaSlot(plan, this.host, onFailure))
  }

  private async remove(slot: ReplicaSlot): Promise<void> {
    await slot.stop()
    this.slots.delete(slot.plan.gid)
    this.followPlan()
    this.report()
  }

  private report(): void {
    const replicas = [...this.slots.values()].map(slot => slot.report())
    this.send({ type: 'report', sequence: this.sequence, replicas })
  }
}
