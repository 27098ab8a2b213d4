// shardctl as people run it: a process of its own.

import { spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const SCRIPT = resolve(fileURLToPath(import.meta.url), '../../../../dist/ops/shardctl.js')

export type Said = { readonly code: number | null; readonly out: Buffer; readonly err: string }

/** `env`: what is added to the environment. */
export function runShardctl(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  input: Uint8Array | null = null,
): Promise<Said> {
  return new Promise(done => {
    const child = spawn(process.execPath, [SCRIPT, ...args], { env: { ...process.env, ...env } })
    const out: Buffer[] = []
    let err = ''
    child.stdout.on('data', chunk => out.push(chunk))
    child.stderr.on('data', chunk => {
      err += chunk
    })
    child.stdin.end(input)
    child.on('close', code => done({ code, out: Buffer.concat(out), err }))
  })
}

/** All that a successful run prints. Its requests may take long on a slow machine. */
export async function shardctlSays(
  args: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<string> {
  const { code, out, err } = await runShardctl(['--timeout', '60', ...args], env)
  if (code !== 0) throw new Error(`shardctl ${args.join(' ')} exited with ${code}: ${err}`)
  return `${err}${out}`
}
