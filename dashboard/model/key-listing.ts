// Reads one page of the key list: a folder, or the result of a search in it. Every page costs a
// bounded amount of work, however many keys there are.

import { LIST_KEYS_MAX } from '../../server/base/limits.ts'
import { decodePage, type ListedKey, pagePath } from '../../server/client/bulk/list.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { type KeyAccess, NODE_TIMEOUT_MS, nodesFor, TIMEOUT_MS } from './key-client.ts'
import { keyOf } from './key-form.ts'
import { wholeParam } from './params.ts'

/** `delimiter` is '' for a list without folders. */
export type ListView = {
  readonly prefix: string
  readonly delimiter: string
  readonly reverse: boolean
}

export type ListPage = {
  readonly keys: readonly Pick<ListedKey, 'key' | 'version' | 'ttlMs' | 'isFolder'>[]
  /** The key after which the next page starts; null at the end. */
  readonly next: string | null
  readonly problem: string | null
}

export type Search =
  /** The list has the keys and folders that begin with `prefix`. */
  | { readonly type: 'start'; readonly text: string; readonly prefix: string }
  /** The list has the keys that contain the text, of the `scanned` ones up to its `next`. */
  | { readonly type: 'anywhere'; readonly text: string; readonly scanned: number }

export type KeyList = ListView &
  ListPage & {
    /** The prefix of the viewer's token: the topmost folder. */
    readonly root: string
    /** The key after which this page starts. */
    readonly after: string
    readonly search: Search | null
  }

type PageRequest = ListView & {
  readonly after: string
  readonly limit?: number
  readonly skipLost?: true
}

type ReadPage = ListPage & {
  /** Set if nothing could be read. */
  readonly hasFailed?: true
  readonly search?: Search
}

export const DELIMITER = '/'
export const PAGE_KEYS = 50
/** How long one page of a search reads names: briefly at first, and longer when asked to go on. */
const SCAN_MS = { first: 1_000, further: 5_000 }

/** `delimiter` applies if the query names none. */
export async function listKeys(
  query: URLSearchParams,
  access: KeyAccess,
  root: string,
  delimiter = '',
): Promise<KeyList> {
  const prefix = keyOf(query, 'prefix') ?? root
  const request = {
    prefix: typeof prefix === 'string' ? prefix : root,
    delimiter: query.get('delimiter') ?? delimiter,
    reverse: query.get('reverse') === 'true',
    after: query.get('after') ?? '',
  }
  if (typeof prefix !== 'string')
    return { ...request, root, search: null, keys: [], next: null, problem: prefix.problem }
  const { hasFailed: _, ...page } = await (query.get('q')
    ? search(access, request, query)
    : readList(access, request))
  return { ...request, root, search: null, ...page }
}

/** Looks for names that begin with the text, which takes one seek. If none does, it scans. */
async function search(
  access: KeyAccess,
  request: PageRequest,
  query: URLSearchParams,
): Promise<ReadPage> {
  const text = query.get('q') ?? ''
  if (query.get('match') === 'anywhere') return scan(access, request, query)
  // The text may be a name in the folder, or a whole key.
  const isWhole = request.prefix !== '' && text.startsWith(request.prefix)
  for (const prefix of [request.prefix + text, ...(isWhole ? [text] : [])]) {
    const page = await readList(access, { ...request, prefix })
    if (page.keys.length > 0 || page.next !== null || page.problem !== null)
      return { ...page, search: { type: 'start', text, prefix } }
  }
  return scan(access, request, query)
}

/** Reads the names below the prefix until a page of them contains the text, or the time is up. */
async function scan(
  access: KeyAccess,
  request: PageRequest,
  query: URLSearchParams,
): Promise<ReadPage> {
  const text = query.get('q') ?? ''
  const wanted = text.toLowerCase()
  const endsAt = performance.now() + (request.after === '' ? SCAN_MS.first : SCAN_MS.further)
  const keys: ListPage['keys'][number][] = []
  let scanned = request.after === '' ? 0 : (wholeParam(query.get('scanned'), 0, 1e15) ?? 0)
  const upTo = (next: string | null, problem: string | null): ReadPage => {
    return { keys, next, problem, search: { type: 'anywhere', text, scanned } }
  }
  for (let { after } = request; ;) {
    const page = await readList(access, { ...request, after, delimiter: '', limit: LIST_KEYS_MAX })
    if (page.hasFailed) return upTo(after === '' ? null : after, page.problem)
    for (const entry of page.keys) {
      if (keys.length === PAGE_KEYS) return upTo(after, page.problem)
      scanned += 1
      after = entry.key
      if (after.slice(request.prefix.length).toLowerCase().includes(wanted)) keys.push(entry)
    }
    if (page.next === null || keys.length === PAGE_KEYS || performance.now() > endsAt)
      return upTo(page.next, page.problem)
    after = page.next
  }
}

/** Reads one page. If shards were lost, it has the keys of the others and a `problem`. */
export async function readList(access: KeyAccess, page: PageRequest): Promise<ReadPage> {
  const { connections, token } = access
  const headers = { 'shardglass-timeout-ms': String(NODE_TIMEOUT_MS) }
  const path = pagePath({ ...page, limit: page.limit ?? PAGE_KEYS })
  const call = { path, headers, token, connections, timeoutMs: TIMEOUT_MS }
  let timeout: string | null = null
  for (const url of nodesFor(access)) {
    const { value, error } = await callJson(url, call, decodePage)
    if (error === null) return { ...value, problem: null }
    const { status, code, detail } = error
    if (status === null) continue
    if (status === 200) return failed('the node sent an invalid response')
    // This node may be the one that is cut off, so a second one is tried.
    if (code === 'timeout' && timeout === null) {
      timeout = `Keys cannot be listed: ${detail}. Keys of other groups can still be looked up.`
      continue
    }
    if (code === 'timeout') break
    if (code !== 'shard-lost' || page.skipLost) return failed(detail)
    const rest = await readList(access, { ...page, skipLost: true })
    return { ...rest, problem: rest.problem ?? detail }
  }
  return failed(timeout ?? 'no shardkv node is responding')
}

function failed(problem: string): ReadPage {
  return { keys: [], next: null, problem, hasFailed: true }
}

/** The folder in which keys with this prefix are listed: the prefix up to its last delimiter. */
export function folderOf(prefix: string, delimiter: string): string {
  const at = delimiter === '' ? -1 : prefix.lastIndexOf(delimiter)
  return at < 0 ? '' : prefix.slice(0, at + delimiter.length)
}

/** The URL of a list. It always names the delimiter, since an empty one turns folders off. */
export function listUrl({ prefix, delimiter, reverse }: ListView): string {
  const folder = `prefix=${encodeURIComponent(prefix)}&delimiter=${encodeURIComponent(delimiter)}`
  return `/keys?${folder}${reverse ? '&reverse=true' : ''}`
}
