// The folders of a keyspace, for `shardctl du`.

import type { Size, Sizes } from '../../../server/client/clerk.ts'
import { keyText } from '../../../server/telemetry/keys/key-text.ts'
import { readSums, type Sum } from '../../cluster-state/keyspace-keys.ts'
import type { Session } from '../session.ts'
import { catalogOf, clientOf } from './catalog.ts'

type Query = { readonly prefix: string; readonly delimiter: string; readonly limit: number }
export type FolderSizes = Pick<Sizes, 'folders' | 'others' | 'direct' | 'total'>

/** The current keys and values, at one revision. */
export async function sizesIn(session: Session, name: string, query: Query): Promise<FolderSizes> {
  const client = clientOf(session, await catalogOf(session).find(name))
  const prefix = Buffer.from(query.prefix).toString('latin1')
  const delimiter = Buffer.from(query.delimiter).toString('latin1')
  const sums = await readSums(client, { prefix, delimiter, timeoutMs: session.timeoutMs })
  const all = [...sums].map(([folder, sum]) => ({ prefix: keyText(folder), ...totalOf([sum]) }))
  const folders = all.filter(one => one.prefix !== '').sort((one, other) => other.bytes - one.bytes)
  return {
    folders: folders.slice(0, query.limit),
    others: totalOf(folders.slice(query.limit)),
    direct: totalOf(all.filter(one => one.prefix === '')),
    total: totalOf(all),
  }
}

function totalOf(sums: readonly Sum[]): Size {
  const keys = sums.reduce((total, one) => total + one.keys, 0)
  return { keys, bytes: sums.reduce((total, one) => total + one.bytes, 0), isEstimate: false }
}
