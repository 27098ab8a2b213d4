// The administrative acts on data that no configuration or token entry records. The node that takes
// the request logs each, because only it knows the caller. Keys and prefixes are never part of one.

import type { Fields } from '../process/log.ts'

/** Act → its text in the log. */
export const ACTS = {
  createKeyspace: 'created a keyspace',
  setKeyspace: "changed a keyspace's settings",
  deleteKeyspace: 'deleted a keyspace',
  beginImport: 'began an import into a keyspace',
  beginRestore: 'began a restore of a keyspace',
  endLoad: 'finished the import or restore of a keyspace',
  restoreKeys: 'restoring keys',
  deletePrefix: 'deleting the keys of a prefix',
  importTokens: "imported a backup's tokens",
  setLimits: 'changed limits',
  retireJob: 'retired a backup job',
} as const

export type Act = keyof typeof ACTS

/** The token's name and the client's address of the request for an act. */
export type Actor = { readonly actor: string; readonly address: string }

export type OnAct = (act: Act, fields: Actor & Fields) => void
