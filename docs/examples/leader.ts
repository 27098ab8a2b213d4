// Leader election: one process works, and another takes over when it dies. Run it in several terminals, in the
// folder of `npm start`, then stop the leader:
//   node docs/examples/leader.ts

import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { Clerk, type Lock, type LockOptions } from 'shardglass'

/**
 * Runs `work` whenever this program leads. `work` must stop when `lock.isHeld` turns false or `lock.signal` is
 * aborted, and should pass `lock.version` to other systems as a fencing token.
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
      // If the release fails in an outage, the lock expires; this program stays a candidate.
      await lock.release().catch(error => console.error(`release failed: ${error.message}`))
    }
  }
}

if (process.argv[1] === import.meta.filename) {
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  const value = `${hostname()} ${process.pid}`
  console.log(`${value} waits`)
  const work = async (lock: Lock): Promise<void> => {
    while (lock.isHeld) {
      console.log(`${value} works, as leader ${lock.version}`)
      await new Promise(resolve => setTimeout(resolve, 1_000))
    }
  }
  await lead(clerk, 'leader', work, { ttlMs: 3_000, value })
}
