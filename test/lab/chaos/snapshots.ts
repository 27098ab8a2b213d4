// A chaos client that takes snapshots of the other clients' keys, by lists and by atomic gets.

import { type Clerk, ShardglassError } from '../../../server/client/clerk.ts'
import type { Random } from '../history/random.ts'
import type { SnapshotRecord } from '../history/snapshots.ts'
import { ACCOUNTS } from './accounts.ts'
import { pause } from './command.ts'
import { KEYS as EDITED_KEYS } from './editors.ts'

const REST_MS = 400
/** Accounts; created and edited keys; the keys of single operations. None includes the ballast. */
const RANGES = [
  { from: 'account-', to: 'account.' },
  { from: 'created-', to: 'edited.' },
  { from: 'k0', to: 'k:' },
]

/** Adds to `records` until the run is over. */
export async function takeSnapshots(
  clerk: Clerk,
  random: Random,
  records: SnapshotRecord[],
  isOver: () => boolean,
): Promise<void> {
  while (!isOver()) {
    const calledAt = performance.now()
    try {
      const { covers, entries } = await (random.chance(0.6)
        ? listRange(clerk, random.pick(RANGES))
        : getKeys(clerk, random.pick([ACCOUNTS, EDITED_KEYS])))
      const found = entries.map(({ key, version, value }) => ({ key, version, value: `${value}` }))
      records.push({ client: 'snapshot', calledAt, returnedAt: performance.now(), covers, found })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error // no response: nothing to check
    }
    await pause(random.between(0, REST_MS))
  }
}

async function listRange(clerk: Clerk, { from, to }: (typeof RANGES)[number]) {
  const entries = []
  for await (const entry of clerk.list({ from, to, values: true, consistency: 'snapshot' }))
    entries.push(entry)
  return { covers: (key: string) => key >= from && key < to, entries }
}

async function getKeys(clerk: Clerk, keys: readonly string[]) {
  const { results } = await clerk.atomic(
    [],
    keys.map(key => ({ op: 'get', key })),
  )
  const entries = results.filter(({ value }) => value !== null)
  return { covers: (key: string) => keys.includes(key), entries }
}
