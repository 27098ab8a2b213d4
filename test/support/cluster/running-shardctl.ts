// A shardctl command that a test watches and signals while it runs.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const SCRIPT = resolve(fileURLToPath(import.meta.url), '../../../../dist/ops/shardctl.js')

export class RunningShardctl {
  out = ''
  err = ''
  readonly child: ChildProcessWithoutNullStreams
  /** Null if a signal ended it. */
  readonly code: Promise<number | null>

  constructor(args: readonly string[], env: Readonly<Record<string, string>>) {
    this.child = spawn(process.execPath, [SCRIPT, ...args], { env: { ...process.env, ...env } })
    this.child.stdout.on('data', chunk => {
      this.out += chunk
    })
    this.child.stderr.on('data', chunk => {
      this.err += chunk
    })
    const kill = () => this.child.kill('SIGKILL')
    process.once('exit', kill)
    this.child.on('close', () => process.off('exit', kill))
    this.code = new Promise(done => this.child.on('close', done))
  }

  /** The complete lines of its output under --json. */
  get results() {
    return this.out
      .split('\n')
      .slice(0, -1)
      .map(line => JSON.parse(line))
  }

  kill(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal)
    return this.code
  }
}
