// One interface to the three clients. The Clerk runs in this process; Python and Go run the programs
// in drivers/. Their URLs are those of the latest command.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Clerk } from '../../../server/client/clerk.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { OFFLINE, PYTHON_PACKAGE, shell } from '../../support/languages.ts'

const DRIVERS = join(ROOT, 'test/cluster/clients/drivers')
const SECONDS = 120

export type Command = {
  readonly op: string
  readonly urls: readonly string[]
  readonly key: string
  readonly value?: string
  readonly version?: number
  readonly ttl?: number
  readonly seconds?: number
}
export type Ending = { result: unknown } | { error: { code: string; outcome?: string } }
export type Driver = {
  readonly pid?: number
  run(command: Command, onEvent?: (event: unknown) => void): Promise<Ending>
  close(): Promise<void>
}

export async function preparePythonDriver(folder: string): Promise<(token: string) => Driver> {
  // It starts hundreds of times: so without a version manager's wrapper, and from bytecode.
  const cache = { PYTHONDONTWRITEBYTECODE: '', PYTHONPYCACHEPREFIX: join(folder, 'bytecode') }
  const variables = { ...cache, PYTHONPATH: PYTHON_PACKAGE }
  const where = 'python3 -c "import shardglass, sys; print(sys.executable)"'
  const python = (await shell(where, folder, variables)).trim()
  const args = ['-S', join(DRIVERS, 'driver.py')]
  return token => childDriver(python, args, { ...variables, SHARDGLASS_TOKEN: token })
}

export async function buildGoDriver(folder: string): Promise<(token: string) => Driver> {
  await shell(`go build -o ${folder}/driver .`, DRIVERS)
  return token => childDriver(join(folder, 'driver'), [], { SHARDGLASS_TOKEN: token })
}

function childDriver(program: string, args: readonly string[], variables: object): Driver {
  const env = { ...OFFLINE, ...variables }
  const child = spawn(program, args, { env, stdio: ['pipe', 'pipe', 'ignore'] })
  const listeners = []
  const closed = once(child, 'close').then(() => ({ error: { code: 'the driver has exited' } }))
  createInterface(child.stdout).on('line', line => {
    const { id, ...message } = JSON.parse(line)
    listeners[id](message)
  })
  return {
    pid: child.pid,
    run(command, onEvent) {
      const id = listeners.length
      child.stdin.write(`${JSON.stringify({ id, seconds: SECONDS, ...command })}\n`)
      const ending = new Promise(end => {
        listeners.push(message => ('event' in message ? onEvent?.(message.event) : end(message)))
      })
      return Promise.race([ending, closed])
    },
    async close() {
      child.kill('SIGKILL')
      await closed
    },
  }
}

export function clerkDriver(token: string, settings: object = {}): Driver {
  const clerks = new Map()
  const locks = new Map()
  const run = async ({ op, urls, key, value, version, ttl, seconds = SECONDS }, onEvent) => {
    if (op === 'none') return null
    if (!clerks.has(urls)) clerks.set(urls, new Clerk({ endpoints: urls, token, ...settings }))
    const clerk = clerks.get(urls)
    const options = { timeoutMs: seconds * 1000 }
    switch (op) {
      case 'get':
        return (await clerk.get(key, options))?.value.toString() ?? null
      case 'put':
        return (await clerk.put(key, value, options)).version > 0
      case 'cas':
        return (await clerk.cas(key, value, version, options)).isWritten
      case 'delete':
        return await clerk.delete(key, options)
      case 'add':
        return (await clerk.add(key, 1, options)).value
      case 'atomic':
        return (await clerk.atomic([], [{ op: 'add', key, amount: 1 }], options)).isDone
      case 'list': {
        const keys = []
        for await (const entry of clerk.list({ prefix: key, ...options })) keys.push(entry.key)
        return keys
      }
      case 'watch':
        for await (const event of clerk.watch({ key })) {
          if (event.type === 'put') onEvent(event.value.toString())
          if (event.value?.toString() === value) return true
        }
        return false
      case 'lock': {
        const lock = await clerk.lock(key, { ttlMs: ttl * 1000 })
        locks.set(key, lock)
        onEvent(lock.version)
        if (!lock.signal.aborted) await once(lock.signal, 'abort')
        onEvent('lost')
        return true
      }
      case 'isHeld':
        return locks.get(key).isHeld
    }
  }
  return {
    run: (command, onEvent) =>
      run(command, onEvent).then(
        result => ({ result }),
        ({ code, outcome, stack }) => ({ error: { code: code ?? stack, outcome } }),
      ),
    async close() {
      await Promise.all([...clerks.values()].map(clerk => clerk.close()))
    },
  }
}
