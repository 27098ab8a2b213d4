// Names the keyspaces that hold data, for the commands that would otherwise speak of native keys alone.

import { escaped } from '../../server/process/log.ts'
import { holdsData, type Inventory, type KeyspaceEntry } from '../../server/shardkv/inventory.ts'
import { plural } from './format.ts'

const NAMES_SHOWN_MAX = 20

/** Such as `the keyspaces kube (12 keys), shop (half restored)`; null if none holds data. */
export function keyspacesText(keyspaces: readonly KeyspaceEntry[]): string | null {
  const all = keyspaces.filter(holdsData).sort((one, other) => (one.name < other.name ? -1 : 1))
  if (all.length === 0) return null
  const shown = all
    .slice(0, NAMES_SHOWN_MAX)
    .map(one => `${escaped(one.name)} (${contentText(one)})`)
  const more = all.length > shown.length ? ` and ${all.length - shown.length} more` : ''
  return `the ${all.length === 1 ? 'keyspace' : 'keyspaces'} ${shown.join(', ')}${more}`
}

/** A further line for the summary of a backup; '' if no keyspace holds data. */
export function keyspacesLine({ keyspaces }: Inventory): string {
  const text = keyspacesText(keyspaces)
  return text === null ? '' : `\nit has ${text}`
}

export function keyspacesJson(keyspaces: readonly KeyspaceEntry[]): object {
  const all = keyspaces.filter(holdsData).map(({ name, state, keys }) => ({ name, state, keys }))
  return all.length === 0 ? {} : { keyspaces: all }
}

function contentText({ state, keys }: KeyspaceEntry): string {
  if (state === 'unreadable') return state
  if (state === 'importing') return 'half imported'
  return state === 'restoring' ? 'half restored' : plural(keys, 'key')
}
