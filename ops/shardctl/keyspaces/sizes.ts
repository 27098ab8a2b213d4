// The folders of a keyspace, for `shardctl du`. No index has their sizes, so every key is read.

import { type ByteString, textOf } from '../../../server/base/bytes.ts'
import { prefixRange } from '../../../server/base/store.ts'
import type { Size, Sizes } from '../../../server/client/clerk.ts'
import { readPage } from '../../../server/etcd/pages.ts'
import { type Scan, scanOf } from '../../../server/shardkv/keyspaces/calls.ts'
import type { Session } from '../session.ts'
import { catalogOf, clientOf } from './catalog.ts'

type Query = { readonly prefix: string; readonly delimiter: string; readonly limit: number }
type Sum = { keys: number; bytes: number }
export type FolderSizes = Pick<Sizes, 'folders' | 'others' | 'direct' | 'total'>

/** The current keys and values, at one revision. */
export async function sizesIn(session: Session, name: string, query: Query): Promise<FolderSizes> {
  const client = clientOf(session, await catalogOf(session).find(name))
  const prefix = Buffer.from(query.prefix).toString('latin1')
  const delimiter = Buffer.from(query.delimiter).toString('latin1')
  // The keys in no folder are under ''.
  const sums = new Map<ByteString, Sum>()
  let scan: Scan | null = scanOf(prefix === '' ? { from: '', to: '' } : prefixRange(prefix))
  while (scan !== null) {
    const context = { deadlineAt: performance.now() + session.timeoutMs }
    const { page } = await readPage({ client, context }, scan)
    for (const { key, value } of page.entries) {
      const end = key.indexOf(delimiter, prefix.length)
      const folder = end < 0 ? '' : key.slice(0, end + delimiter.length)
      const { keys = 0, bytes = 0 } = sums.get(folder) ?? {}
      sums.set(folder, { keys: keys + 1, bytes: bytes + key.length + value.length })
    }
    scan = page.next && { ...scan, revision: page.revision, cursor: page.next }
  }
  const all = [...sums].map(([folder, sum]) => ({ prefix: textOf(folder), ...totalOf([sum]) }))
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
