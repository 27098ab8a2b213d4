// Runs shardctl in the test's process. shardctl-process.ts has the same as a real process.

import { RunningShardctl, type Surroundings, type Variables } from './running-shardctl.ts'

export type Said = { readonly code: number | null; readonly out: Buffer; readonly err: string }

/** `env`: what is added to the environment. */
export async function runShardctl(
  args: readonly string[],
  env: Variables = {},
  input: Uint8Array | null = null,
  surroundings: Surroundings = {},
): Promise<Said> {
  const running = new RunningShardctl(args, env, surroundings)
  running.stdin.end(input)
  return { code: await running.code, out: running.bytes, err: running.err }
}

/** All that a successful run prints. Its requests may take long on a slow machine. */
export async function shardctlSays(
  args: readonly string[],
  env: Variables,
  run: typeof runShardctl = runShardctl,
): Promise<string> {
  const { code, out, err } = await run(['--timeout', '60', ...args], env)
  if (code !== 0) throw new Error(`shardctl ${args.join(' ')} exited with ${code}: ${err}`)
  return `${err}${out}`
}
