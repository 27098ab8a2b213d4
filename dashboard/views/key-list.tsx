// Reads and shows one page of the key listing.

import { decodePage, type ListedKey, pagePath } from '../../server/client/list.ts'
import { readProblem } from '../../server/client/problem.ts'
import { type KeyAccess, nodesFor, TIMEOUT_MS } from '../model/key-client.ts'
import { keyUrl } from '../model/key-form.ts'
import { seconds } from './format.ts'
import { cut, visible } from './html.ts'
import { Panel, Table } from './layout.tsx'

export type KeyList = {
  readonly prefix: string
  readonly keys: readonly Pick<ListedKey, 'key' | 'version' | 'ttlMs'>[]
  /** The last key of this page if more follow, otherwise null. */
  readonly next: string | null
  readonly problem: string | null
}

const PAGE = 50

export async function listKeys(
  query: URLSearchParams,
  access: KeyAccess,
  defaultPrefix: string,
): Promise<KeyList> {
  return readList(access, {
    prefix: query.get('prefix') ?? defaultPrefix,
    after: query.get('after') ?? '',
  })
}

async function readList(
  access: KeyAccess,
  page: { readonly prefix: string; readonly after: string; readonly skipLost?: true },
): Promise<KeyList> {
  const { connections, token } = access
  const { prefix } = page
  const none = { prefix, keys: [], next: null }
  const headers = { authorization: `Bearer ${token}` }
  const request = {
    method: 'GET',
    path: pagePath({ ...page, limit: PAGE }),
    headers,
  } as const
  for (const url of nodesFor(access)) {
    const response = await connections.exchange(url, request, { timeoutMs: TIMEOUT_MS })
    if (response.type === 'failed') continue
    const { status, body } = response
    if (status !== 200) {
      const { code, detail } = readProblem(status, body)
      if (code !== 'shard-lost' || page.skipLost) return { ...none, problem: detail }
      const rest = await readList(access, { ...page, skipLost: true })
      return { ...rest, problem: rest.problem ?? detail }
    }
    const found = decodePage(body)
    if (found === null) return { ...none, problem: 'the node sent an invalid response' }
    return { prefix, ...found, problem: null }
  }
  return { ...none, problem: 'no shardkv node is responding' }
}

export function KeyBrowser({ list }: { readonly list: KeyList }) {
  const { prefix, keys, next, problem } = list
  const more = `/keys?prefix=${encodeURIComponent(prefix)}&after=${encodeURIComponent(next ?? '')}`
  return (
    <Panel title="All keys" note="in byte order">
      <form class="row" method="get" action="/keys">
        <label class="grow">
          Prefix
          <input name="prefix" value={prefix} spellcheck={false} autocomplete="off" />
        </label>
        <button type="submit">List</button>
      </form>
      {problem === null ? null : <p class="dim">{visible(problem)}</p>}
      {problem === null && keys.length === 0 ? <p class="dim">No keys found.</p> : null}
      {keys.length === 0 ? null : (
        <Table label="Keys" head={['Key', ['Version', 'num'], ['Expires in', 'num']]}>
          {keys.map(({ key, version, ttlMs }) => (
            <tr>
              <td class="wrap">
                <a href={keyUrl(key)}>
                  <code class="key">{visible(cut(key, 200))}</code>
                </a>
              </td>
              <td class="num">{version}</td>
              <td class="num">{ttlMs === null ? '' : seconds(ttlMs / 1000)}</td>
            </tr>
          ))}
        </Table>
      )}
      {next === null ? null : <a href={more}>Next page</a>}
    </Panel>
  )
}
