// `shardctl lock`: runs a command while holding a lock. If the lock is lost or shardctl is told to
// stop, the command and its children are stopped before the lock is released. `lock-info` shows who
// holds a lock.

import { hostname } from 'node:os'
import type { Clerk, Lock, LockClient } from '../../../server/client/clerk.ts'
import { NOT_A_LOCK } from '../../../server/client/locks/lock.ts'
import { exitCodeOfSignal, invocation, STOP_SIGNALS } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { CODE, type Session, say, show, UsageError } from '../session.ts'
import { Job } from './job.ts'
import { ttlMsOf } from './keys.ts'

/**
 * The time from SIGTERM to SIGKILL once the lock is lost. It is short, because the next holder may
 * already be running.
 */
const LOST_GRACE_MS = 1_000
/** How long the children of an interrupted command get to exit. The lock is held meanwhile. */
const STOP_GRACE_MS = 5_000
/** After a wait of this length, shardctl checks that the key is a lock at all. */
const NOTICE_MS = 1_000

export const LOCK_USAGE = 'use shardctl lock NAME -- COMMAND'

export async function lock(
  { clerk }: Session,
  name: string,
  [command, ...args]: readonly string[],
  flags: { readonly ttl: string; readonly wait?: string },
): Promise<number> {
  if (!command) throw new UsageError('name the command to run')
  const ttlMs = ttlMsOf(flags.ttl, '--ttl')
  const wait = flags.wait === undefined ? {} : { timeoutMs: ttlMsOf(flags.wait, '--wait') }
  // Fail early at a mistyped address, where an unlimited wait would never end.
  if (flags.wait === undefined) await reachCluster(clerk, name)
  const interrupt = new AbortController()
  const { signal } = interrupt
  for (const name of STOP_SIGNALS) invocation().signals.once(name, () => interrupt.abort(name))
  let held: Lock | null = null
  try {
    const value = `${hostname()} ${process.pid}`
    const notice = setTimeout(() => warnUnlessLock(clerk, name, signal), NOTICE_MS)
    held = await clerk
      .lock(name, { ttlMs, value, signal, ...wait })
      .finally(() => clearTimeout(notice))
    const env = { ...invocation().env, SHARDGLASS_LOCK_VERSION: String(held.version) }
    const job = new Job(command, args, env)
    const code = await supervise(job, held, signal)
    if (!job.hasStarted && isBehindDashes([name, command, ...args]))
      say(`shardctl: "${escaped(name)}" was taken as the name of the lock: ${LOCK_USAGE}`)
    return code
  } catch (error) {
    if (signal.aborted) return exitCodeOfSignal(signal.reason)
    throw error
  } finally {
    // A failed release only prints a warning: the command has run, so its exit code stands.
    await held
      ?.release()
      .catch(() => say('shardctl: the lock could not be released and will expire'))
  }
}

/** Whether all these operands come after `--`, so that the first may be meant as the command. */
function isBehindDashes(operands: readonly string[]): boolean {
  return invocation().args.at(-operands.length - 1) === '--'
}

/** The wait goes on, since somebody may delete the key. */
async function warnUnlessLock(clerk: Clerk, name: string, signal: AbortSignal): Promise<void> {
  const holder = await clerk.get(name, { signal }).catch(() => null)
  if (holder === null || typeof holder.ttlMs === 'number') return
  say(`shardctl: waiting for the lock, but ${NOT_A_LOCK}`)
}

async function supervise(job: Job, held: Lock, interrupt: AbortSignal): Promise<number> {
  for (const signal of STOP_SIGNALS) invocation().signals.on(signal, () => job.signal(signal))
  const lost = new Promise(resolve => held.signal.addEventListener('abort', resolve))
  const finished = job.exited.then(() => (interrupt.aborted ? job.drain(STOP_GRACE_MS) : null))
  if (held.isHeld) await Promise.race([finished, lost])
  const isLost = !held.isHeld
  if (isLost) {
    job.signal('SIGTERM')
    say('shardctl: the lock is lost: stopping the command')
    await job.drain(LOST_GRACE_MS)
  }
  const code = await job.exited
  job.disown()
  return isLost && code === CODE.ok ? CODE.unavailable : code
}

export async function lockInfo(session: Session, name: string): Promise<number> {
  const { holder, waiters, waiting } = await session.clerk.lockInfo(name)
  const jsonOf = ({ ttlMs, ...fields }: LockClient) => ({ ...fields, ttl: ttlMs && ttlMs / 1000 })
  const labelOf = ({ value }: LockClient): string => escaped(value) || '(no label)'
  const lines = [
    holder === null ? 'free' : `held by ${labelOf(holder)}, fencing token ${holder.version}`,
    ...waiters.map((waiter, index) => `waiter ${index + 1} of ${waiting}: ${labelOf(waiter)}`),
  ]
  const json = { holder: holder && jsonOf(holder), waiters: waiters.map(jsonOf), waiting }
  show(session, json, lines.join('\n'))
  if (holder?.ttlMs === null) say(`shardctl: the lock cannot be taken: ${NOT_A_LOCK}`)
  return CODE.ok
}

/** Resolves once a shardmaster or a node of the lock has responded. */
async function reachCluster(clerk: Session['clerk'], name: string): Promise<void> {
  const reached = new AbortController()
  const { signal } = reached
  const read = clerk.get(name, { consistency: 'stale', signal })
  const config = clerk.config({ signal }).then<unknown>(found => found ?? read)
  await Promise.any([config, read])
    .catch(() => config)
    .finally(() => reached.abort())
}
