// shardctl as a real process, from dist/. A start costs half a second of CPU, so this is only for
// what a call (shardctl.ts) cannot show: pipes and files as standard streams, SIGKILL and SIGSTOP,
// the bytes of arguments, and the variables that Node itself reads, such as TZ and NODE_OPTIONS.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Variables } from './running-shardctl.ts'
import type { Said } from './shardctl.ts'

export const SHARDCTL = resolve(fileURLToPath(import.meta.url), '../../../../dist/ops/shardctl.js')

/** Like `runShardctl`. */
export async function spawnShardctl(
  args: readonly string[],
  env: Variables = {},
  input: Uint8Array | null = null,
): Promise<Said> {
  const running = new ShardctlProcess(args, env)
  const out: Buffer[] = []
  running.child.stdout.on('data', chunk => out.push(chunk))
  running.child.stdin.end(input)
  return { code: await running.code, out: Buffer.concat(out), err: running.err }
}

/** Like `RunningShardctl`. */
export class ShardctlProcess {
  out = ''
  err = ''
  readonly child: ChildProcessWithoutNullStreams
  /** Null if a signal ended it. */
  readonly code: Promise<number | null>

  constructor(args: readonly string[], env: Variables) {
    this.child = spawn(process.execPath, [SHARDCTL, ...args], { env: { ...process.env, ...env } })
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
