// One replica in a host process. It logs, stops and counts its crashes like a node with a process
// of its own, and is restarted in place (node-keeper.ts).

import { markInUse } from '../../../server/process/crash-streak.ts'
import { STOP_MS_MAX } from '../../../server/process/lifecycle.ts'
import { createLogs, type Logs } from '../../../server/process/log.ts'
import { NodeKeeper } from '../../../server/runtime/node-keeper.ts'
import type { NodeRun } from '../../../server/runtime/node-run.ts'
import { nameOf, shardkvOptions } from '../../../server/runtime/options.ts'
import type { ShardkvHost } from '../../../server/runtime/shardkv-host.ts'
import { type ShardkvNode, startShardkv } from '../../../server/runtime/shardkv-node.ts'
import { epochOf, observe } from '../../../server/shardmaster/fleet/observe.ts'
import type { HostedPlan, HostedReport } from '../agent/host-protocol.ts'
import { missesPeer } from '../agent/programs.ts'
import { replicaProblem } from '../agent/readiness/decision.ts'

/** Starts the replica on construction. */
export class ReplicaSlot {
  plan: HostedPlan
  readonly keeper: NodeKeeper<ShardkvNode>
  private readonly logs: Logs
  /** The flags of the latest start. */
  private startedAs: readonly string[] = []
  private stopping: Promise<void> | null = null

  constructor(plan: HostedPlan, host: ShardkvHost, onFailure: (error: unknown) => void) {
    this.plan = plan
    this.logs = createLogs(nameOf(plan.flags, 'shardkv'))
    this.keeper = new NodeKeeper(run => this.start(run, host), {
      onFailure,
      log: this.logs.log,
      onFatal: host.run.onFatal,
      // A stop aborts a run that is still starting.
      unlessStopped: work => work,
    })
  }

  get isStopping(): boolean {
    return this.stopping !== null
  }

  /** Also restarts a replica whose status shows that it needs newer flags. */
  report(): HostedReport {
    const { gid, peers } = this.plan
    const status = this.isStopping ? null : this.keeper.status()
    if (status !== null && missesPeer(status, this.startedAs, peers)) void this.keeper.restart()
    const isRunning = this.keeper.hasRun
    return {
      gid,
      isRunning,
      observed: status && observe(status),
      epoch: status ? epochOf(status) : 0,
      ...(status && { problem: replicaProblem(status) }),
    }
  }

  restartIfOutdated(): void {
    if (this.plan.flags.join() !== this.startedAs.join()) void this.keeper.restart()
  }

  /** Resolves when its port and its directory are free. */
  stop(): Promise<void> {
    this.stopping ??= this.stopInTime()
    return this.stopping
  }

  private async stopInTime(): Promise<void> {
    const timer = setTimeout(() => {
      this.logs.always('warn', 'shutdown timed out: aborting')
      void this.keeper.abort()
    }, STOP_MS_MAX)
    await this.keeper.stop()
    clearTimeout(timer)
    this.logs.always('info', 'stopped')
  }

  private async start(run: NodeRun, host: ShardkvHost): Promise<ShardkvNode> {
    this.startedAs = this.plan.flags
    const options = shardkvOptions(this.startedAs)
    const node = await startShardkv({ options, found: null }, run, host)
    const { storage, data } = options
    const mark = storage === 'disk' && data !== undefined ? markInUse(data, run.log) : null
    if (mark !== null) {
      run.crashes = mark.streak
      run.clearCrashMark = mark.clear
    }
    const stop = async (): Promise<void> => {
      mark?.clear()
      await host.entries.withdraw(node.entry)
      if (!run.signal.aborted) await node.stop()
    }
    return { ...node, stop }
  }
}
