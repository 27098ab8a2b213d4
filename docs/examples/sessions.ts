// Web sessions that expire half an hour after their last use. In the folder of `npm start`:
//   node docs/examples/sessions.ts begin ada
//   node docs/examples/sessions.ts find TOKEN

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { Clerk } from 'shardglass'

const SESSIONS = 'sessions/'
const IDLE_MS = 30 * 60_000

/** Returns the token that the browser keeps. */
export async function begin(clerk: Clerk, user: string, ttlMs = IDLE_MS): Promise<string> {
  const token = randomUUID()
  await clerk.put(SESSIONS + token, user, { ttlMs })
  return token
}

/** Returns the session's user and renews its TTL; null if it has expired. */
export async function find(clerk: Clerk, token: string, ttlMs = IDLE_MS): Promise<string | null> {
  const [entry] = await Promise.all([
    clerk.get(SESSIONS + token),
    clerk.touch(SESSIONS + token, ttlMs),
  ])
  return entry === null ? null : entry.value.toString()
}

export async function end(clerk: Clerk, token: string): Promise<void> {
  await clerk.delete(SESSIONS + token)
}

if (process.argv[1] === import.meta.filename) {
  const [, , command, word = ''] = process.argv
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  console.log(await (command === 'begin' ? begin : find)(clerk, word))
  await clerk.close()
}
