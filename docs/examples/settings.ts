// Settings of a service, which hears of each change at once. In the folder of `npm start`:
//   node docs/examples/settings.ts
//   npx shardctl put settings/colour blue

import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { Clerk, type KeyWatchOptions, ShardglassError } from 'shardglass'

const SETTINGS = 'settings/'

/**
 * The named settings, now and after each change. A watch delivers the writes of a transaction one by one, so a map
 * built from its events could pair a new user with the old password. Here the watch only says when to read, and a
 * read-only transaction reads all settings as of one moment.
 */
export async function* settings(
  clerk: Clerk,
  names: readonly string[],
  options: Pick<KeyWatchOptions, 'signal' | 'onStalled'> = {},
): AsyncGenerator<ReadonlyMap<string, string>> {
  let last: ReadonlyMap<string, string> | null = null
  let isStale = true
  for await (const { type, cursor } of clerk.watch({ ...options, prefix: SETTINGS, list: false })) {
    // The watch covers changes from `current` on, so that is when to read first, and again after a reset.
    if (type === 'reset') isStale = true
    if (type === 'reset' || cursor === null || (type === 'current' && !isStale)) continue
    const all = await snapshot(clerk, names)
    if (all === null || type === 'current') isStale = all === null
    if (all === null || isDeepStrictEqual(all, last)) continue
    last = all
    yield all
  }
}

/** Null in an outage: the service keeps its settings, and the next event tries again. */
async function snapshot(
  clerk: Clerk,
  names: readonly string[],
): Promise<Map<string, string> | null> {
  try {
    return await clerk.transact(async transaction => {
      const all = new Map<string, string>()
      for (const name of names) {
        const value = await transaction.get(SETTINGS + name)
        if (value !== null) all.set(name, value.toString())
      }
      return all
    })
  } catch (error) {
    if (error instanceof ShardglassError) return null
    throw error
  }
}

if (process.argv[1] === import.meta.filename) {
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  const names = ['colour', 'user', 'password']
  for await (const all of settings(clerk, names, { onStalled: console.error }))
    console.log(Object.fromEntries(all))
}
