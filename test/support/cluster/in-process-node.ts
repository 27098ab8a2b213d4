// A node inside the test's process that behaves like one with a process of its own (child.ts): it
// takes the same flags and signals, prints the same lines, and ends with the same codes. Its SIGKILL
// is the product's abort (server/runtime/node-run.ts).

import { describe, EXIT, type Running } from '../../../server/process/lifecycle.ts'
import { createLogs } from '../../../server/process/log.ts'
import { isTransient } from '../../../server/process/transient.ts'
import { NodeRun } from '../../../server/runtime/node-run.ts'
import { shardkvOptions, shardmasterOptions } from '../../../server/runtime/options.ts'
import { setUpProcess } from '../../../server/runtime/process-setup.ts'
import { startShardkv } from '../../../server/runtime/shardkv-node.ts'
import { startShardmaster } from '../../../server/runtime/shardmaster-node.ts'
import { Freezer } from './freezer.ts'

/** Starts a node from its command line. Group 0 is the shardmasters. */
export async function startFromFlags(gid: number, flags: readonly string[], run: NodeRun) {
  if (flags.some(flag => flag.startsWith('--tls-')))
    throw new Error('TLS is a setting of a whole process: start the cluster with `processes`')
  if (gid !== 0) return startShardkv(await setUpProcess('shardkv', shardkvOptions, flags, run), run)
  return startShardmaster(await setUpProcess('shardmaster', shardmasterOptions, flags, run), run)
}

type Options = {
  readonly name: string
  readonly gid: number
  readonly flags: readonly string[]
  /** Tracking whose timers and sockets are whose slows the whole process a little. */
  readonly canFreeze?: boolean
}

/** One run, which starts on construction. */
export class InProcessNode {
  output = ''
  ended: string | null = null
  private readonly freezer: Freezer | null
  private readonly run: NodeRun
  private readonly log
  private readonly readers: (() => void)[] = []
  private readonly exit: Promise<number>
  private onExit: (code: number) => void = () => undefined
  private node: Running | null = null
  private isEnding = false

  constructor({ name, gid, flags, canFreeze }: Options) {
    const write = (line: string) => {
      this.output += line
    }
    const { log, always } = createLogs(name, process.env, flags, { write })
    this.log = always
    this.freezer = canFreeze ? new Freezer() : null
    this.exit = new Promise(resolve => {
      this.onExit = resolve
    })
    this.run = new NodeRun({
      log,
      onFatal: error => {
        always('error', 'exiting after a fatal error', { error: describe(error) })
        void this.end(EXIT.failed)
      },
      onReload: read => this.readers.push(read),
      unlessStopped: work => work,
    })
    const start = () => this.start(gid, flags)
    void (this.freezer?.run(start) ?? start())
  }

  get pid(): never {
    throw new Error('a node in this process has no pid: use `signal`, or start it with `processes`')
  }

  get isRunning(): boolean {
    return this.ended === null
  }

  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGKILL') void this.end(signal)
    else if (signal === 'SIGHUP') for (const read of this.readers) read()
    else if (signal === 'SIGTERM' || signal === 'SIGINT') void this.stop(signal)
    else if (this.freezer === null) throw new Error(`${signal} needs a cluster with \`canFreeze\``)
    else if (signal === 'SIGSTOP') this.freezer.freeze()
    else if (signal === 'SIGCONT') this.freezer.thaw()
    else throw new Error(`${signal} needs a cluster with \`processes\``)
  }

  gone(): Promise<number> {
    return this.exit
  }

  private async start(gid: number, flags: readonly string[]): Promise<void> {
    try {
      this.node = await this.run.start(run => startFromFlags(gid, flags, run))
    } catch (error) {
      if (this.isEnding) return
      this.log('error', 'refuses to start', { reason: describe(error) })
      await this.end(isTransient(error) ? EXIT.transient : EXIT.refused)
    }
  }

  private async stop(reason: string): Promise<void> {
    if (this.isEnding) return
    this.log('info', 'stopping', { reason })
    await this.node?.stop()
    if (!this.isEnding) this.log('info', 'stopped')
    await this.end(EXIT.stopped)
  }

  private async end(how: number | NodeJS.Signals): Promise<void> {
    if (this.isEnding) return
    this.isEnding = true
    const released = this.run.abort()
    this.freezer?.thaw()
    await released
    this.ended = typeof how === 'number' ? `code ${how}` : how
    this.onExit(typeof how === 'number' ? how : -1)
  }
}
