// `shardctl lock`: runs a command while it holds a lock, so that it runs once at a time, wherever it is started.

import { spawn } from 'node:child_process'
import { constants, hostname } from 'node:os'
import type { Lock } from '../../server/client/clerk.ts'
import { ttlMsOf } from './keys.ts'
import { type Session, say, UsageError } from './session.ts'

/** As shells have it for a command that a signal has ended, … */
const SIGNALLED = 128
/** … or that could not be started. */
const NOT_STARTED = 127
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export async function lock(
  session: Session,
  name: string,
  [command, ...words]: readonly string[],
  flags: { readonly ttl: string; readonly wait?: string },
): Promise<number> {
  if (command === undefined) throw new UsageError('say which command to run')
  const value = `${hostname()} ${process.pid}`
  const wait = flags.wait === undefined ? {} : { timeoutMs: ttlMsOf(flags.wait, '--wait') }
  const held = await session.clerk.lock(name, {
    ttlMs: ttlMsOf(flags.ttl, '--ttl'),
    value,
    ...wait,
  })
  try {
    return await run(command, words, held)
  } finally {
    await held.release()
  }
}

function run(command: string, words: readonly string[], held: Lock): Promise<number> {
  const env = { ...process.env, SHARDGLASS_LOCK_VERSION: String(held.version) }
  const child = spawn(command, words, { stdio: 'inherit', env })
  // Who ends this program ends the command, and then the lock is given back.
  const end = (signal: NodeJS.Signals) => void child.kill(signal)
  for (const signal of SIGNALS) process.on(signal, end)
  held.signal.addEventListener('abort', () => {
    if (child.exitCode !== null || child.signalCode !== null) return
    say('shardctl: the lock is lost: the command is ended')
    child.kill('SIGTERM')
  })
  return new Promise(resolve => {
    child.on('error', error => {
      say(`shardctl: the command could not be started: ${error.message}`)
      resolve(NOT_STARTED)
    })
    child.on('exit', (code, signal) => {
      resolve(code ?? SIGNALLED + (signal === null ? 0 : constants.signals[signal]))
    })
  })
}
