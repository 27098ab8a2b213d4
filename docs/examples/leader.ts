// One program of several works, and another goes on when it dies. In the folder of `npm start`, in terminals of their
// own; end the one that works:
//   node --import tsx docs/examples/leader.ts

import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
// In a project of your own: from 'shardglass'.
import { Clerk, type Lock, type LockOptions } from '../../server/client/clerk.ts'

/**
 * Runs `work` whenever this program leads. The lock's signal is aborted when it leads no more, and its version is
 * higher than that of all who led before: whatever is written elsewhere can refuse an older one by it.
 */
export async function lead(
  clerk: Clerk,
  name: string,
  work: (lock: Lock) => Promise<void>,
  options: LockOptions = {},
): Promise<void> {
  while (options.signal?.aborted !== true) {
    const lock = await clerk.lock(name, options)
    try {
      await work(lock)
    } finally {
      await lock.release()
    }
  }
}

if (process.argv[1] === import.meta.filename) {
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  const value = `${hostname()} ${process.pid}`
  console.log(`${value} waits`)
  const work = async ({ version, signal }: Lock): Promise<void> => {
    while (!signal.aborted) {
      console.log(`${value} works, as leader ${version}`)
      await new Promise(resolve => setTimeout(resolve, 1_000))
    }
  }
  await lead(clerk, 'leader', work, { ttlMs: 3_000, value })
}
