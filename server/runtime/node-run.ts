// One run of a node, from its start until it stops or is aborted. The parts of a node register here
// what they hold, so that a run can end like a crash while its process lives on.
//
// An abort has two phases. The first is synchronous and silences the run: no step, reply, message or
// write begins afterwards. The second waits for the writes in flight, and releases the resources in
// reverse order, so the directory's lock goes last. Nothing is flushed: the next run recovers from
// the disk, as after a crash.

import { randomBytes } from 'node:crypto'
import { assert } from '../base/assert.ts'
import type { ReplicaStatus } from '../base/status.ts'
import type { CrashStreak } from '../process/crash-streak.ts'
import type { Lifecycle, Running } from '../process/lifecycle.ts'
import type { Log } from '../process/log.ts'
import { PlannedRestart } from '../process/planned-restart.ts'

/** Work that a node does in the background while it serves. */
export type BackgroundTask = { stop(): void }

export type StartNode<Node extends Running> = (run: NodeRun) => Promise<Node>

export class NodeRun implements Lifecycle {
  /** Tells this run from others on the same directory (network/starts.ts). */
  readonly startId: string = randomBytes(8).toString('hex')
  /** Whether the run is fetching a peer's store, before its replica exists. */
  isCopying = false
  /** Null until the run has a replica or a copy in progress. */
  status: (() => ReplicaStatus) | null = null
  /** The earlier crashes of a hosted replica. A lone node has those of its process. */
  crashes: CrashStreak | undefined
  /** Keeps the end of this run from counting as a crash. Null until its directory is marked. */
  clearCrashMark: (() => void) | null = null
  readonly unlessStopped: Lifecycle['unlessStopped']
  private readonly process: Lifecycle
  private readonly onFailure: Lifecycle['onFatal']
  private readonly controller = new AbortController()
  private readonly silencers: (() => void)[] = []
  private readonly releases: (() => Promise<void> | void)[] = []
  /** The start or the orderly stop, whichever began last. */
  private transition: Promise<unknown> = Promise.resolve()
  private aborting: Promise<void> | null = null

  /** `onFailure` is called when the replica cannot go on. By default that ends the process. */
  constructor(process: Lifecycle, onFailure: Lifecycle['onFatal'] = process.onFatal) {
    this.process = process
    this.onFailure = onFailure
    this.unlessStopped = process.unlessStopped
  }

  get signal(): AbortSignal {
    return this.controller.signal
  }

  readonly log: Log = (level, text, fields) => {
    if (!this.signal.aborted) this.process.log(level, text, fields)
  }

  readonly onFatal = (error: unknown): void => {
    if (this.signal.aborted) return
    if (error instanceof PlannedRestart) this.clearCrashMark?.()
    this.onFailure(error)
  }

  /** Ends the process. After a failed sync, the page cache no longer says what is on the disk. */
  readonly onDiskFailure = (error: unknown): void => this.process.onFatal(error)

  readonly onReload = (read: () => void): void => {
    this.process.onReload(() => this.signal.aborted || read())
  }

  /**
   * Calls into the replica from outside its steps, as a timer does. An error then ends only this
   * run, and yields null. Uncaught, it would end the host.
   */
  guard<Result>(work: () => Result): Result | null {
    try {
      return work()
    } catch (error) {
      this.onFatal(error)
      return null
    }
  }

  /** Registers a part of the abort's first phase. Runs it at once if that is over. */
  onAbort(silence: () => void): void {
    if (this.signal.aborted) silence()
    else this.silencers.push(silence)
  }

  /** Registers a part of the abort's second phase, which also follows an orderly stop. */
  defer(release: () => Promise<void> | void): void {
    this.releases.push(release)
  }

  /** Defers the release of a resource that is still opening, and returns the promise. */
  own<Resource>(
    opening: Promise<Resource>,
    release: (resource: Resource) => Promise<void> | void,
  ): Promise<Resource> {
    this.defer(() => opening.then(release, () => undefined))
    return opening
  }

  /** Returns the node with a `stop` that stops the tasks first. An abort stops them too. */
  withTasks<Node extends Running>(node: Node, tasks: readonly BackgroundTask[]): Node {
    const running = [...tasks]
    const stopTasks = (): void => {
      for (const task of running.splice(0)) task.stop()
    }
    this.onAbort(stopTasks)
    const stop = (): Promise<void> => {
      stopTasks()
      return node.stop()
    }
    return { ...node, stop }
  }

  /** Starts the node. A start that fails or is aborted rejects, once all is released. */
  async start<Node extends Running>(startNode: StartNode<Node>): Promise<Node> {
    assert(this.aborting === null, 'a run that has ended never starts')
    try {
      const starting = startNode(this)
      this.transition = starting
      const node = await starting
      this.signal.throwIfAborted()
      return { ...node, stop: () => this.stop(node) }
    } catch (error) {
      await this.abort()
      throw error
    }
  }

  /** Silences the run before it returns. Resolves when the ports and the directory are free. */
  abort(): Promise<void> {
    if (this.aborting !== null) return this.aborting
    this.aborting = this.release()
    this.controller.abort()
    for (const silence of this.silencers.splice(0).reverse()) silence()
    return this.aborting
  }

  private async stop(node: Running): Promise<void> {
    if (!this.signal.aborted) {
      this.transition = node.stop()
      await this.transition
    }
    await this.abort()
  }

  private async release(): Promise<void> {
    await Promise.allSettled([this.transition])
    assert(this.signal.aborted && this.silencers.length === 0, 'a run is silent before it releases')
    for (const release of this.releases.splice(0).reverse()) await release()
  }
}
