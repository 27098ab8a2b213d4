// A shardctl command that runs in the test's process, and that the test watches and signals.
// shardctl-process.ts has the same as a real process.

import { EventEmitter } from 'node:events'
import { PassThrough, Writable } from 'node:stream'
import { shardctl } from '../../../ops/shardctl/main.ts'
import type { STOP_SIGNALS } from '../../../server/process/invocation.ts'

export type Variables = Readonly<Record<string, string>>
export type Surroundings = {
  readonly cwd?: string
  /** Makes all three streams a terminal of this width. */
  readonly columns?: number
}

export class RunningShardctl {
  err = ''
  readonly stdin = new PassThrough()
  /** 128 plus the number of a signal that the command does not handle. */
  readonly code: Promise<number>
  private readonly chunks: Buffer[] = []
  private readonly signals = new EventEmitter()

  /** `env`: what is added to the environment. */
  constructor(args: readonly string[], env: Variables = {}, { cwd, columns }: Surroundings = {}) {
    const terminal = columns === undefined ? {} : { isTTY: true, columns }
    const sink = (take: (chunk: Buffer) => unknown) => {
      const write = (chunk: Buffer, _: string, done: () => void): void => {
        take(Buffer.from(chunk))
        done()
      }
      return Object.assign(new Writable({ write }), terminal)
    }
    this.code = shardctl({
      args,
      cwd,
      env: { ...process.env, ...env },
      stdin: Object.assign(this.stdin, terminal),
      stdout: sink(chunk => this.chunks.push(chunk)),
      stderr: sink(chunk => {
        this.err += chunk
      }),
      signals: this.signals,
    })
  }

  get bytes(): Buffer {
    return Buffer.concat(this.chunks)
  }

  get out(): string {
    return this.bytes.toString()
  }

  /** The complete lines of its output under --json. */
  get results() {
    return this.out
      .split('\n')
      .slice(0, -1)
      .map(line => JSON.parse(line))
  }

  kill(signal: (typeof STOP_SIGNALS)[number]): Promise<number> {
    this.signals.emit(signal)
    return this.code
  }
}
