// Keeps one node running inside a process that may hold others. Where a node with a process of its
// own exits and is started again, to heal or after a broken invariant, this one restarts in place.
// Between two runs its port is closed, so clients and peers turn to other replicas at once.

import { assert } from '../base/assert.ts'
import type { ReplicaStatus } from '../base/status.ts'
import { describe, type Lifecycle, type Running } from '../process/lifecycle.ts'
import { PlannedRestart } from '../process/planned-restart.ts'
import { isTransient } from '../process/transient.ts'
import { NodeRun, type StartNode } from './node-run.ts'

/** `failed`: the node refuses to start until an operator acts, and is retried only rarely. */
export type KeptState = 'waiting' | 'copying' | 'running' | 'failed'

export type KeeperOptions = Omit<Lifecycle, 'onReload'> & {
  /** Called when a run fails or refuses to start. */
  readonly onFailure?: (error: unknown) => void
}

export type KeeperTimes = {
  /** The pause before a restart. It doubles with each further one, up to `backoffMsMax`. */
  readonly backoffMs: number
  readonly backoffMsMax: number
  /** The same two for a node that has refused to start. */
  readonly refusedMs: number
  readonly refusedMsMax: number
  /** After a run of this length the pause is short again. */
  readonly stableMs: number
  /** An abort that takes longer ends the process, which is then the only way to free the lock. */
  readonly abortMsMax: number
}

const TIMES: KeeperTimes = {
  backoffMs: 100,
  backoffMsMax: 5_000,
  refusedMs: 2_000,
  refusedMsMax: 60_000,
  stableMs: 10_000,
  abortMsMax: 30_000,
}

/** Starts the node on construction. */
export class NodeKeeper<Node extends Running> implements Running {
  /** Null unless the state is `running`. */
  node: Node | null = null
  private readonly startNode: StartNode<Node>
  private readonly process: KeeperOptions & Lifecycle
  private readonly times: KeeperTimes
  private run: NodeRun
  /** The current run's functions for SIGHUP. */
  private readers: (() => void)[] = []
  private pauseMs = 0
  private startedAt = 0
  /** Set while the next run waits for its pause to end. */
  private timer: NodeJS.Timeout | undefined
  /** The current run is ending, and the next one is taken care of. */
  private isRestarting = false
  private isRefused = false
  private isEnded = false

  constructor(
    startNode: StartNode<Node>,
    process: KeeperOptions,
    times: Partial<KeeperTimes> = {},
  ) {
    this.startNode = startNode
    this.process = { ...process, onReload: read => void this.readers.push(read) }
    this.times = { ...TIMES, ...times }
    this.run = this.begin()
  }

  get state(): KeptState {
    if (this.isRefused) return 'failed'
    if (this.node !== null) return 'running'
    return this.run.isCopying ? 'copying' : 'waiting'
  }

  /** False between two runs. */
  get hasRun(): boolean {
    return !this.isRestarting && !this.run.signal.aborted
  }

  /** Null while there is none. A status that breaks an invariant ends the run. */
  status(): ReplicaStatus | null {
    const { run } = this
    return this.hasRun && run.status !== null ? run.guard(run.status) : null
  }

  /** Passes on SIGHUP. An operator may have fixed a file, so a pending restart happens at once. */
  reload(): void {
    for (const read of this.readers) read()
    if (this.timer !== undefined && !this.isEnded) this.run = this.begin()
  }

  /** Stops the node in order, and starts it again. */
  async restart(): Promise<void> {
    if (this.isRestarting || this.isEnded) return
    this.isRestarting = true
    await this.stopNode()
    await this.beginAfter(0)
  }

  /** Stops the node in order, for good. */
  async stop(): Promise<void> {
    this.isEnded = true
    clearTimeout(this.timer)
    await this.stopNode()
    await this.abort()
  }

  /** Ends the node like a crash, for good. */
  async abort(): Promise<void> {
    this.isEnded = true
    clearTimeout(this.timer)
    await this.abortRun()
  }

  private async stopNode(): Promise<void> {
    const { node } = this
    this.node = null
    await node?.stop().catch(this.run.onFatal)
  }

  private begin(): NodeRun {
    assert(
      !this.isEnded && this.node === null,
      'a run begins only after the last, and before the end',
    )
    clearTimeout(this.timer)
    this.timer = undefined
    this.isRestarting = false
    this.isRefused = false
    const run = new NodeRun(this.process, error => this.onFailure(error))
    this.readers = []
    this.startedAt = performance.now()
    // A start that fails aborts its run, so the cause is noted before that.
    const start = (): Promise<Node> =>
      this.startNode(run).catch(error => {
        if (!run.signal.aborted) this.onRefusal(error)
        throw error
      })
    run.start(start).then(
      node => {
        if (!run.signal.aborted) this.node = node
      },
      () => undefined,
    )
    return run
  }

  private onFailure(error: unknown): void {
    const why = error instanceof PlannedRestart ? 'on purpose' : 'after a fatal error'
    this.process.log('error', `restarting ${why}`, { error: describe(error) })
    this.restartLater(error)
  }

  private onRefusal(error: unknown): void {
    this.process.log('error', 'refuses to start', {
      event: 'startRefused',
      reason: describe(error),
    })
    this.isRefused = !isTransient(error)
    this.restartLater(error)
  }

  private restartLater(error: unknown): void {
    const { backoffMs, backoffMsMax, refusedMs, refusedMsMax, stableMs } = this.times
    const [least, most] = this.isRefused ? [refusedMs, refusedMsMax] : [backoffMs, backoffMsMax]
    if (performance.now() - this.startedAt >= stableMs) this.pauseMs = 0
    this.pauseMs = Math.min(most, Math.max(least, 2 * this.pauseMs))
    void (this.isRestarting ? this.abortRun() : this.beginAfter(this.pauseMs))
    this.process.onFailure?.(error)
  }

  private async beginAfter(pauseMs: number): Promise<void> {
    this.isRestarting = true
    if (!(await this.abortRun()) || this.isEnded) return
    this.timer = setTimeout(() => {
      this.run = this.begin()
    }, pauseMs)
  }

  /** Resolves with whether the run has released everything. If not, the process is told to end. */
  private async abortRun(): Promise<boolean> {
    const { abortMsMax } = this.times
    this.node = null
    let timer: NodeJS.Timeout | undefined
    const stuck = new Promise<never>((_, reject) => {
      timer = setTimeout(reject, abortMsMax, new Error(`it took over ${abortMsMax / 1000} s`))
    })
    try {
      await Promise.race([this.run.abort(), stuck])
      return true
    } catch (cause) {
      this.process.onFatal(new Error('a replica cannot be aborted', { cause }))
      return false
    } finally {
      clearTimeout(timer)
    }
  }
}
