// A fixed-window rate limiter that any number of servers can share. In the folder of `npm start`, run it four times:
//   node docs/examples/rate-limit.ts ada

import { readFileSync } from 'node:fs'
import { Clerk } from 'shardglass'

export type Quota = { readonly limit: number; readonly windowMs: number }

export type Verdict =
  | { readonly isAllowed: true; readonly remaining: number }
  | { readonly isAllowed: false; readonly retryAfterMs: number }

/**
 * The first request creates the counter and starts its TTL; later ones leave the TTL alone. The window ends when the
 * cluster deletes the counter, which is shortly after `windowMs` and never before.
 */
export async function admit(clerk: Clerk, caller: string, quota: Quota): Promise<Verdict> {
  const key = `rate/${caller}`
  const { value: count, ttlMs = quota.windowMs } = await clerk.add(key, 1, {
    ttlMs: quota.windowMs,
  })
  if (count <= quota.limit) return { isAllowed: true, remaining: quota.limit - count }
  return { isAllowed: false, retryAfterMs: ttlMs }
}

if (process.argv[1] === import.meta.filename) {
  const [, , caller = 'anonymous'] = process.argv
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  console.log(await admit(clerk, caller, { limit: 3, windowMs: 60_000 }))
  await clerk.close()
}
