// The paths through the Clerk. Each has a Clerk of its own, so that only `coalesced` shares a
// request.

import type { Clerk } from '../../../server/client/clerk.ts'
import {
  bytesOf,
  type Call,
  defined,
  failure,
  isAtomic,
  lastResult,
  type Path,
  type Seen,
} from './path.ts'

const BATCH_OUTCOMES = {
  written: 'done',
  value: 'done',
  noSuchKey: 'absent',
  conditionFailed: 'unmet',
}

/** `others`: writes in every group, which make a transaction a distributed one. */
export function clerkPaths(newClerk: () => Clerk, others: readonly object[]): Record<string, Path> {
  const path = (run: (clerk: Clerk, call: Call) => Promise<Seen>, can?: Path['can']): Path => {
    const clerk = newClerk()
    return { can, run: call => run(clerk, call).catch(failure) }
  }
  const atomic = (first: readonly object[]) => async (clerk: Clerk, call: Call) =>
    lastResult(await clerk.atomic([], [...first, defined(call)], { results: true }))
  return {
    'single call': path(single),
    'coalesced call': path(async (clerk, call) => {
      // One companion in each lane that the call may take.
      const companions = [clerk.get('other'), clerk.touch('absent companion', 1_000)]
      return (await Promise.all([single(clerk, call), ...companions]))[0]
    }),
    cas: path(cas, ({ op, condition }) => op === 'put' && condition?.ifVersion !== undefined),
    batch: path(batch),
    atomic: path(atomic([]), isAtomic),
    'atomic across groups': path(atomic(others), isAtomic),
    transact: path(transact, ({ op }) => ['get', 'put', 'delete'].includes(op)),
  }
}

const found = (isThere: boolean): Seen => ({ outcome: isThere ? 'done' : 'absent' })

async function single(clerk: Clerk, { op, key, value, amount, ...rest }: Call): Promise<Seen> {
  const options = defined(rest)
  switch (op) {
    case 'get': {
      const entry = await clerk.get(key, options)
      if (entry === null) return found(false)
      return { outcome: 'done', version: entry.version, returned: entry.value, ttlMs: entry.ttlMs }
    }
    case 'put':
      return { outcome: 'done', ...(await clerk.put(key, value, options)) }
    case 'puthash': {
      const { previous, version } = await clerk.putHash(key, value, options)
      return { outcome: 'done', version, returned: previous }
    }
    case 'add': {
      const sum = await clerk.add(key, amount, options)
      return { outcome: 'done', version: sum.version, returned: bytesOf(sum.value) }
    }
    case 'touch':
      return found(await clerk.touch(key, rest.ttlMs, defined({ ...rest, ttlMs: undefined })))
    case 'delete':
      return found(await clerk.delete(key, options))
  }
}

async function cas(clerk: Clerk, { op: _, key, value, condition, ...rest }: Call): Promise<Seen> {
  const { isWritten, version } = await clerk.cas(key, value, condition.ifVersion, defined(rest))
  return { outcome: isWritten ? 'done' : 'unmet', version }
}

async function batch(clerk: Clerk, call: Call): Promise<Seen> {
  const [{ type, error, version, value, ttlMs }] = await clerk.batch([
    defined(call),
    { op: 'get', key: 'other' },
  ])
  if (type === 'failed') throw error
  return { outcome: BATCH_OUTCOMES[type], version, returned: value, ttlMs }
}

function transact(clerk: Clerk, { op, key, value, ...rest }: Call): Promise<Seen> {
  const options = defined(rest)
  return clerk.transact(async t => {
    if (op === 'put') {
      const reused = Buffer.from(value)
      t.put(key, reused, options)
      reused.fill('!')
      return found(true)
    }
    const returned = await t.get(key, op === 'get' ? options : undefined)
    if (op === 'get') return { ...found(returned !== null), returned }
    t.delete(key, options)
    return found(returned !== null)
  })
}
