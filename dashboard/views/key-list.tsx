// Reads and shows one page of the key listing.

import { caveatsOf, keysText, marked } from '../../ops/views/sizes-text.ts'
import { decodePage, type ListedKey, pagePath, queryOf } from '../../server/client/bulk/list.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { type FolderSizes, readFolderSizes } from '../model/folder-sizes.ts'
import { type KeyAccess, NODE_TIMEOUT_MS, nodesFor, TIMEOUT_MS } from '../model/key-client.ts'
import { keyUrl } from '../model/key-form.ts'
import { bytes, seconds } from './format.ts'
import { cut, visible } from './html.ts'
import { Panel, Table } from './layout.tsx'

/** `delimiter` is '' for a list without folders. */
type ListView = { readonly prefix: string; readonly delimiter: string; readonly reverse: boolean }

export type KeyList = ListView & {
  /** The prefix of the viewer's token: the topmost folder. */
  readonly root: string
  readonly keys: readonly Pick<ListedKey, 'key' | 'version' | 'ttlMs' | 'isFolder'>[]
  /** The last key of this page if more follow, otherwise null. */
  readonly next: string | null
  readonly problem: string | null
  /** The key after which this page starts. */
  readonly after: string
  /** Null unless the query asks for sizes, and the page has folders. */
  readonly sizes: FolderSizes | null
}

const PAGE = 50
/** Each link repeats the folders before it, so a very deep prefix would make a large page. */
const PARENTS_MAX = 32
const SIZE_COLUMNS = [
  ['Keys', 'num'],
  ['Size', 'num'],
] as const

export async function listKeys(
  query: URLSearchParams,
  access: KeyAccess,
  root: string,
): Promise<KeyList> {
  const view = {
    prefix: query.get('prefix') ?? root,
    delimiter: query.get('delimiter') ?? '',
    reverse: query.get('reverse') === 'true',
  }
  const after = query.get('after') ?? ''
  const page = await readList(access, { ...view, after })
  const folders = page.keys.filter(({ isFolder }) => isFolder).map(({ key }) => key)
  if (view.reverse) folders.reverse()
  const hasSizes = query.get('sizes') === 'true' && folders.length > 0
  const sizes = hasSizes ? await readFolderSizes(access, { ...view, folders }) : null
  return { ...view, root, after, ...page, sizes }
}

async function readList(
  access: KeyAccess,
  page: ListView & { readonly after: string; readonly skipLost?: true },
): Promise<Pick<KeyList, 'keys' | 'next' | 'problem'>> {
  const { connections, token } = access
  const none = { keys: [], next: null }
  const headers = { 'shardglass-timeout-ms': String(NODE_TIMEOUT_MS) }
  const path = pagePath({ ...page, limit: PAGE })
  const call = { path, headers, token, connections, timeoutMs: TIMEOUT_MS }
  let timeout: string | null = null
  for (const url of nodesFor(access)) {
    const { value, error } = await callJson(url, call, decodePage)
    if (error === null) return { ...value, problem: null }
    const { status, code, detail } = error
    if (status === null) continue
    if (status === 200) return { ...none, problem: 'the node sent an invalid response' }
    // This node may be the one that is cut off, so a second one is tried.
    if (code === 'timeout' && timeout === null) {
      timeout = `Keys cannot be listed: ${detail}. Keys of other groups can still be looked up.`
      continue
    }
    if (code === 'timeout') break
    if (code !== 'shard-lost' || page.skipLost) return { ...none, problem: detail }
    const rest = await readList(access, { ...page, skipLost: true })
    return { ...rest, problem: rest.problem ?? detail }
  }
  return { ...none, problem: timeout ?? 'no shardkv node is responding' }
}

export function KeyBrowser({ list }: { readonly list: KeyList }) {
  const { keys, next, problem } = list
  const hasFolders = keys.some(({ isFolder }) => isFolder)
  return (
    <Panel title="All keys" note={list.reverse ? 'in reverse byte order' : 'in byte order'}>
      <ListForm list={list} />
      {list.delimiter === '' || list.prefix === list.root ? null : <Parents list={list} />}
      {problem === null ? null : <p class="dim">{visible(problem)}</p>}
      {problem === null && keys.length === 0 ? <p class="dim">No keys found.</p> : null}
      {keys.length === 0 ? null : (
        <Table
          label="Keys"
          head={[
            'Key',
            ...(hasFolders ? SIZE_COLUMNS : []),
            ['Version', 'num'],
            ['Expires in', 'num'],
          ]}
        >
          {keys.map(({ key, version, ttlMs, isFolder }) => (
            <tr>
              <td class="wrap">
                <a href={isFolder ? listUrl(list, key) : keyUrl(key)}>
                  <code class="key">{visible(cut(key, 200))}</code>
                </a>
                {isFolder ? <span class="dim"> folder</span> : null}
              </td>
              {hasFolders ? <SizeCells name={key} sizes={isFolder ? list.sizes : null} /> : null}
              <td class="num">{isFolder ? '' : version}</td>
              <td class="num">{ttlMs === null ? '' : seconds(ttlMs / 1000)}</td>
            </tr>
          ))}
        </Table>
      )}
      {hasFolders ? <SizesNote list={list} /> : null}
      {next === null ? null : <a href={listUrl(list, list.prefix, next)}>Next page</a>}
    </Panel>
  )
}

/** assets/sizes.js finds these cells by `data-size`. */
function SizeCells({ name, sizes }: { readonly name: string; readonly sizes: FolderSizes | null }) {
  const folders = sizes === null || 'problem' in sizes ? [] : sizes.folders
  const size = folders.find(({ prefix }) => prefix === name)
  const none = sizes === null ? '' : '–'
  return (
    <>
      <td class="num" data-size={`keys ${encodeURIComponent(name)}`}>
        {size === undefined ? none : keysText(size)}
      </td>
      <td class="num" data-size={`bytes ${encodeURIComponent(name)}`}>
        {size === undefined ? none : marked(size, bytes(size.bytes))}
      </td>
    </>
  )
}

function SizesNote({ list }: { readonly list: KeyList }) {
  const { sizes, prefix, after } = list
  return (
    <p id="sizes" class="dim" role="status">
      {sizes === null ? (
        <a href={`${listUrl(list, prefix, after)}&sizes=true`}>Show sizes</a>
      ) : (
        noteOf(sizes)
      )}
    </p>
  )
}

function noteOf(sizes: FolderSizes): string {
  if ('problem' in sizes) return `No sizes: ${visible(sizes.problem)}.`
  return ['A size counts keys and values, in one copy.', ...caveatsOf(sizes)].join(' ')
}

function ListForm({ list }: { readonly list: KeyList }) {
  return (
    <form class="row" method="get" action="/keys">
      <label class="grow">
        Prefix
        <input name="prefix" value={list.prefix} spellcheck={false} autocomplete="off" />
      </label>
      <label>
        Folder delimiter
        <input
          name="delimiter"
          value={list.delimiter}
          placeholder="such as /"
          size={10}
          spellcheck={false}
        />
      </label>
      <label>
        Order
        <select name="reverse">
          <option value="false">ascending</option>
          <option value="true" selected={list.reverse}>
            descending
          </option>
        </select>
      </label>
      <button type="submit">List</button>
    </form>
  )
}

/** Links to the folders on the way from the token's prefix to the list's. */
function Parents({ list }: { readonly list: KeyList }) {
  const { root, prefix, delimiter } = list
  const below = prefix.startsWith(root) ? prefix.slice(root.length) : ''
  const names = below
    .split(delimiter, PARENTS_MAX + 1)
    .slice(0, -1)
    .map(name => name + delimiter)
  return (
    <p>
      <a href={listUrl(list, root)}>Top</a>
      {names.map((name, depth) => (
        <>
          {' › '}
          <a href={listUrl(list, root + names.slice(0, depth + 1).join(''))}>
            <code class="key">{visible(cut(name, 40))}</code>
          </a>
        </>
      ))}
    </p>
  )
}

function listUrl({ delimiter, reverse }: ListView, prefix: string, after = ''): string {
  const rest = queryOf({ after, delimiter, ...(reverse && { reverse }) })
  return `/keys?prefix=${encodeURIComponent(prefix)}&${rest}`
}
