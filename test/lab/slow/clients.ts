// The clients that the open loop puts through. A Clerk runs in this process. Every other client is
// a process of its own, which prints `ready`, and ends with its standard input. For each line
// `ID KEY DEADLINE` it starts a put, and prints `ID STARTED FAILURE` when that ends. Times are Unix
// milliseconds, and FAILURE is empty after a success.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import type { Clerk } from '../../../server/client/clerk.ts'
import { goLoad } from '../compare/go-load.ts'
import type { System } from '../compare/system.ts'
import { sampleValue } from '../load/target.ts'

export type Ending = { readonly startedAt: number; readonly failure: string | null }

export type Client = {
  /** Never rejects. */
  put(key: string, deadline: number): Promise<Ending>
  close(): Promise<unknown>
}

export type ClientOptions = {
  /** The built checkout whose Clerk and packages are used. */
  readonly root: string
  /** Of plain HTTP, to each machine; 0 for no limit. */
  readonly connectionsMax: number
  /** Plain HTTP tries the next machine if one refuses the connection. */
  readonly skipsRefused?: boolean
}

const VALUE = sampleValue(256)

export const CLIENTS = {
  etcd: (system, options) => goClient('etcd', system, options),
  clerk: clerkClient,
  python: pythonClient,
  go: (system, options) => goClient('package', system, options),
  http: (system, options) => goClient('shardglass', system, options),
} satisfies Record<string, (system: System, options: ClientOptions) => Promise<Client>>

export type ClientName = keyof typeof CLIENTS

/** Returns a maker of Clerks that know the machines' API ports, and have the default options. */
export async function clerksOf(system: System, root: string): Promise<() => Clerk> {
  const built = await import(pathToFileURL(join(root, 'dist/server/client/clerk.js')).href)
  const ca = readFileSync(system.caFile, 'utf8')
  const options = { endpoints: system.nodeUrls, token: system.token, ca }
  return () => new built.Clerk(options)
}

async function clerkClient(system: System, { root }: ClientOptions): Promise<Client> {
  const clerk = (await clerksOf(system, root))()
  const put = (key: string, deadline: number): Promise<Ending> => {
    const startedAt = Date.now()
    return clerk.put(key, VALUE, { timeoutMs: Math.max(1, deadline - startedAt) }).then(
      () => ({ startedAt, failure: null }),
      error => ({ startedAt, failure: String(error) }),
    )
  }
  return { put, close: () => clerk.close() }
}

function pythonClient(system: System, { root }: ClientOptions): Promise<Client> {
  const args = ['-B', join(import.meta.dirname, 'piped.py'), VALUE]
  return pipedClient('python3', args, {
    ...accessTo(system),
    SHARDGLASS_URL: system.nodeUrls.join(),
    PYTHONPATH: join(root, 'ops/clients/python'),
  })
}

function goClient(target: string, system: System, options: ClientOptions): Promise<Client> {
  const flags = {
    piped: true,
    target,
    urls: system.nodeUrls.join(),
    value: VALUE,
    connections: options.connectionsMax,
    'skip-refused': options.skipsRefused ?? false,
  }
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`)
  return pipedClient(goLoad(options.root), args, accessTo(system))
}

function accessTo({ caFile, token }: System): NodeJS.ProcessEnv {
  return { SSL_CERT_FILE: caFile, SHARDGLASS_TOKEN: token ?? '' }
}

async function pipedClient(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<Client> {
  const child = spawn(program, args, { env: { ...process.env, ...env } })
  let complaint = ''
  child.stderr.on('data', chunk => {
    complaint = `${complaint}${chunk}`.slice(-2_000)
  })
  // Its puts would never end, so the run cannot go on.
  const onLost = (): never => {
    throw new Error(`${program} has ended: ${complaint}`)
  }
  child.on('close', onLost)
  const lines = createInterface({ input: child.stdout })
  await once(lines, 'line')
  const pending = new Map<number, (ending: Ending) => void>()
  lines.on('line', line => {
    const [id, startedAt, ...words] = line.split(' ')
    pending.get(Number(id))?.({ startedAt: Number(startedAt), failure: words.join(' ') || null })
    pending.delete(Number(id))
  })
  let lastId = 0
  return {
    put: (key, deadline) =>
      new Promise(resolve => {
        pending.set(++lastId, resolve)
        child.stdin.write(`${lastId} ${key} ${deadline}\n`)
      }),
    close() {
      child.off('close', onLost).stdin.end()
      return once(child, 'close')
    },
  }
}
