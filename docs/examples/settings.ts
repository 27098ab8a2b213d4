// Settings of a service, which hears of each change at once. In the folder of `npm start`:
//   node --import tsx docs/examples/settings.ts
//   npx shardctl put settings/colour blue

import { readFileSync } from 'node:fs'
// In a project of your own: from 'shardglass'.
import { Clerk, type KeyWatchOptions } from '../../server/client/clerk.ts'

const SETTINGS = 'settings/'

/** All settings by name, as they are and whenever they have changed. */
export async function* settings(
  clerk: Clerk,
  options: KeyWatchOptions = {},
): AsyncGenerator<ReadonlyMap<string, string>> {
  const known = new Map<string, string>()
  let isWhole = false
  let isNews = true
  for await (const event of clerk.watch({ ...options, prefix: SETTINGS })) {
    if (event.type === 'reset') {
      // All that are there come again: until then, those of before are the best to go by.
      known.clear()
      isWhole = false
    } else if (event.type === 'current') isWhole = true
    else {
      const name = event.key.slice(SETTINGS.length)
      if (event.type === 'put') known.set(name, event.value.toString())
      else known.delete(name)
      isNews = true
    }
    // Without a cursor there is more that came together with it.
    if (!isWhole || !isNews || event.cursor === null) continue
    isNews = false
    yield new Map(known)
  }
}

if (process.argv[1] === import.meta.filename) {
  const token = readFileSync('data/admin.token', 'utf8')
  const clerk = new Clerk({ shardmasters: ['http://127.0.0.1:4101'], token })
  for await (const all of settings(clerk)) console.log(Object.fromEntries(all))
}
