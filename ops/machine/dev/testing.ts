// `shardglass/testing`: starts a cluster for an application's tests. The cluster runs in one child
// process, `shardglass dev`. Fake timers, mocked modules, breakpoints and synchronous calls in the
// test therefore cannot stall it, and the test's process needs no signal or exit handler: however
// that process ends, the child's standard input closes, and the child exits.

/// <reference lib="esnext.disposable" preserve="true" />

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

export type ClusterOptions = {
  /** The number of groups, 1 to 9. Default 2, so that transactions cross groups. */
  readonly groups?: number | undefined
  /** Replicas per group, 1 to 5. Default 1. */
  readonly replicas?: number | undefined
  /** The port of `url`. Default 0: any free port. */
  readonly port?: number | undefined
  /** The admin token. Default: a random one. */
  readonly token?: string | undefined
}

/** How to reach a cluster. `shardglass dev --json` prints the same. */
export type ClusterAccess = {
  /** The base URL of a node, which serves every key. */
  readonly url: string
  /** A token with the admin role. */
  readonly token: string
  /** Base URLs, for the option of the same name of a Clerk or a ShardmasterClient. */
  readonly shardmasters: readonly string[]
  /** Group id → base URLs of its replicas. */
  readonly groups: Readonly<Record<string, readonly string[]>>
}

export type Cluster = ClusterAccess & {
  /** The id of the cluster's process. */
  readonly pid: number
  /** Discards the cluster. Rejects with its log if it had crashed. May be called again. */
  stop(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

const OPTIONS: readonly string[] = ['groups', 'replicas', 'port', 'token']
/** How much of the end of the cluster's log an error quotes. */
const LOG_CHARS_MAX = 4_000

/**
 * Starts an empty cluster on free loopback ports, and resolves once it serves every key. The cluster
 * ends with `stop` or with this process, which it does not keep alive.
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const child = spawnCluster(flagsOf(options))
  const ended = untilEnded(child)
  const line = await Promise.race([
    new Promise<string>(resolve => createInterface(child.stdout).once('line', resolve)),
    ended,
  ])
  if (typeof line !== 'string') throw line ?? new Error('the cluster was stopped while it started')
  setReferenced(child, false)
  resumeWhenOrphaned(child)
  const stop = async (): Promise<void> => {
    setReferenced(child, true)
    child.stdin.destroy()
    child.kill('SIGCONT') // a test may have frozen the cluster to simulate an outage
    const failure = await ended
    if (failure !== null) throw failure
  }
  return { ...JSON.parse(line), stop, [Symbol.asyncDispose]: stop }
}

/** The child validates the values. */
function flagsOf(options: ClusterOptions): readonly string[] {
  if (typeof options !== 'object' || options === null) {
    throw new TypeError('the options of startCluster must be an object')
  }
  return Object.entries(options).flatMap(([name, value]) => {
    if (OPTIONS.includes(name)) return value === undefined ? [] : `--${name}=${value}`
    throw new TypeError(`startCluster has no option ${name}, only ${OPTIONS.join(', ')}`)
  })
}

function spawnCluster(flags: readonly string[]): ChildProcessWithoutNullStreams {
  // Not `new URL`, which Vitest rewrites to a web address in a linked package under jsdom.
  const program = join(dirname(fileURLToPath(import.meta.url)), '../../start-dev.js')
  // The test's loaders, debugger and coverage are not meant for the cluster.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(NODE|SHARDGLASS)_/.test(name),
  )
  return spawn(process.execPath, [program, '--json', '--until-stdin-closes', ...flags], {
    env: Object.fromEntries(inherited),
    // Ctrl-C reaches only the test, whose teardown may still need the cluster.
    detached: true,
  })
}

/**
 * A cluster frozen with SIGSTOP cannot see its standard input close. A shell therefore waits for
 * this process to end, even by SIGKILL, and then resumes the cluster.
 */
function resumeWhenOrphaned(cluster: ChildProcessWithoutNullStreams): void {
  const script = `read line; kill -CONT ${cluster.pid}`
  const shell = spawn('/bin/sh', ['-c', script], { detached: true })
  shell.once('error', () => undefined) // an image without a shell can still run the cluster
  shell.once('spawn', () => cluster.once('exit', () => shell.kill()))
  setReferenced(shell, false)
}

/** Resolves once the child has exited: to null after an orderly stop, otherwise to the cause. */
function untilEnded(child: ChildProcessWithoutNullStreams): Promise<Error | null> {
  let log = ''
  return new Promise(resolve => {
    child.once('error', resolve)
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log = `${log}${text}`.slice(-LOG_CHARS_MAX)
    })
    child.once('close', (code, signal) => {
      const message = `the cluster ended with ${signal ?? `exit code ${code}`}\n${log}`
      resolve(code === 0 ? null : new Error(message.trim()))
    })
  })
}

/** Sets whether the child and its pipes keep this process alive. */
function setReferenced(child: ChildProcessWithoutNullStreams, isReferenced: boolean): void {
  for (const handle of [child, ...child.stdio.filter(pipe => pipe instanceof Socket)]) {
    if (isReferenced) handle.ref()
    else handle.unref()
  }
}
