// Keeps one node running inside a process that may hold others. Where a node with a process of its
// own exits and is started again, to heal or after a broken invariant, this one restarts in place.
// Between two runs its port is closed, so clients and peers turn to other replicas at once.

import { describe, type Running } from '../process/lifecycle.ts'
import { isTransient } from '../process/transient.ts'
import { type NodeLifecycle, NodeRun, type StartNode } from './node-run.ts'

/** `failed`: the node refuses to start until an operator acts. */
export type KeptState = 'waiting' | 'copying' | 'running' | 'failed'

export type KeeperTimes = {
  /** The pause before a restart. It doubles with each further one, up to `backoffMsMax`. */
  readonly backoffMs: number
  readonly backoffMsMax: number
  /** After a run of this length the pause is short again. */
  readonly stableMs: number
  /** An abort that takes longer ends the process, which is then the only way to free the lock. */
  readonly abortMsMax: number
}

const TIMES: KeeperTimes = {
  backoffMs: 100,
  backoffMsMax: 10_000,
  stableMs: 60_000,
  abortMsMax: 30_000,
}

/** Starts the node on construction. */
export class NodeKeeper<Node extends Running> implements Running {
  /** Null unless the state is `running`. */
  node: Node | null = null
  private readonly startNode: StartNode<Node>
  private readonly process: NodeLifecycle
  private readonly times: KeeperTimes
  private run: NodeRun
  /** The current run's functions for SIGHUP. */
  private readers: (() => void)[] = []
  private pauseMs = 0
  private startedAt = 0
  private timer: NodeJS.Timeout | undefined
  private isRefused = false
  private isEnded = false

  constructor(
    startNode: StartNode<Node>,
    process: NodeLifecycle,
    times: Partial<KeeperTimes> = {},
  ) {
    this.startNode = startNode
    this.process = { ...process, onReload: read => void this.readers.push(read) }
    this.times = { ...TIMES, ...times }
    process.onReload(() => {
      for (const read of this.readers) read()
    })
    this.run = this.begin()
  }

  get state(): KeptState {
    if (this.isRefused) return 'failed'
    if (this.node !== null) return 'running'
    return this.run.isCopying ? 'copying' : 'waiting'
  }

  /** Stops the node in order, for good. */
  async stop(): Promise<void> {
    this.isEnded = true
    await this.node?.stop()
    await this.abort()
  }

  /** Ends the node like a crash, for good. */
  async abort(): Promise<void> {
    this.isEnded = true
    clearTimeout(this.timer)
    await this.abortRun()
  }

  private begin(): NodeRun {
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
    this.process.log('error', 'restarting after a fatal error', { error: describe(error) })
    void this.restart()
  }

  private onRefusal(error: unknown): void {
    this.process.log('error', 'refuses to start', { reason: describe(error) })
    this.isRefused = !isTransient(error)
    void (this.isRefused ? this.abortRun() : this.restart())
  }

  private async restart(): Promise<void> {
    const { backoffMs, backoffMsMax, stableMs } = this.times
    if (performance.now() - this.startedAt >= stableMs) this.pauseMs = 0
    this.pauseMs = Math.min(backoffMsMax, Math.max(backoffMs, 2 * this.pauseMs))
    if (!(await this.abortRun()) || this.isEnded) return
    this.timer = setTimeout(() => {
      this.run = this.begin()
    }, this.pauseMs)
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
