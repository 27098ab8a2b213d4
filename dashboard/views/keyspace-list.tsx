// Shows the keyspaces, or one page of a folder in one of them, in the style of the key list.

import type { Folder, Sum } from '../../ops/cluster-state/keyspace-keys.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import {
  KEYSPACE_KEY_BYTES_MAX,
  KEYSPACE_REQUEST_BYTES,
  TXN_OPS_MAX,
} from '../../server/base/limits.ts'
import type { ListedKeyspace } from '../../server/client/keyspaces/catalog.ts'
import { keyText } from '../../server/telemetry/keys/key-text.ts'
import { DELIMITER, folderOf } from '../model/key-listing.ts'
import { KEYSPACE_PAGE, keyspaceUrl } from '../model/keyspace-form.ts'
import { bytes, whole } from './format.ts'
import { visible } from './html.ts'
import { KeyFields } from './key-fields.tsx'
import { KeyName, namesOf } from './key-path.tsx'
import { Empty, Table } from './layout.tsx'

/** `name` is '' until a keyspace is chosen. */
type Place = { readonly name: string; readonly prefix: ByteString }

type ListProps = Place & {
  readonly folder: Folder
  readonly sums: Sums | null
  readonly query: URLSearchParams
}

/** It has only its name while the shardmasters are down. */
export type KeyspaceRow = Partial<ListedKeyspace> & { readonly name: string }
export type Sums = ReadonlyMap<ByteString, Sum>

const FIGURES = [
  'Shard',
  'Keys',
  'Size with history',
  'Quota',
  'Revision',
  'Txn ops',
  'Request size',
]

export function KeyspacePath({ name, prefix }: Place) {
  const parts = namesOf({ root: '', prefix, delimiter: DELIMITER, reverse: false })
  return (
    <nav class="key-path" aria-label="Folders">
      <ol>
        <li>
          <a href={KEYSPACE_PAGE}>etcd keyspaces</a>
        </li>
        {(name === '' ? [] : [name, ...parts.map(keyText)]).map((text, depth) => (
          <li>
            <a href={keyspaceUrl(name, { prefix: parts.slice(0, depth).join('') })}>
              <KeyName name={text} max={40} />
            </a>
          </li>
        ))}
      </ol>
    </nav>
  )
}

export function KeyspaceTable({ keyspaces }: { readonly keyspaces: readonly KeyspaceRow[] }) {
  return (
    <section class="panel key-list" aria-label="List of keyspaces">
      <KeyspacePath name="" prefix="" />
      <Table label="Keyspaces" head={['Name', ...numbers(FIGURES)]}>
        {keyspaces.map(({ name, shard, status, problem }) => (
          <tr>
            <td class="wrap">
              <a class="entry folder" href={keyspaceUrl(name)}>
                <KeyName name={name} />
              </a>
            </td>
            <td class="num">{shard}</td>
            {status ? (
              <Figures status={status} />
            ) : (
              <td class="wrap bad" colspan={FIGURES.length - 1}>
                {visible(problem ?? '')}
              </td>
            )}
          </tr>
        ))}
      </Table>
    </section>
  )
}

function Figures({ status }: { readonly status: NonNullable<ListedKeyspace['status']> }) {
  const { keys, quota, revision, loading, limits } = status
  const isFull = status.bytes >= quota
  return (
    <>
      <td class="num">{whole(keys)}</td>
      <td
        class={isFull ? 'num bad' : 'num'}
      >{`${isFull ? 'full: ' : ''}${bytes(status.bytes)}`}</td>
      <td class="num">{bytes(quota)}</td>
      <td class={loading ? 'num warn' : 'num'}>{loading ?? revision}</td>
      <td class="num">{whole(limits?.txnOps ?? TXN_OPS_MAX)}</td>
      <td class="num">{bytes(limits?.requestBytes ?? KEYSPACE_REQUEST_BYTES)}</td>
    </>
  )
}

function numbers(titles: readonly string[]): readonly (readonly [string, string])[] {
  return titles.map(title => [title, 'num'])
}

export function KeyspaceList({ name, prefix, folder, sums, query }: ListProps) {
  const { names, next } = folder
  const start = folderOf(prefix, DELIMITER).length
  const hasKeys = names.some(({ revision }) => revision !== null)
  const hasFolders = names.some(({ revision }) => revision === null)
  const head = [...(sums === null ? [] : ['Keys', 'Size']), ...(hasKeys ? ['Revision'] : [])]
  return (
    <section class="panel key-list" aria-label="List of keys">
      <KeyspacePath name={name} prefix={prefix} />
      {names.length === 0 ? (
        <Empty>{next === null ? 'There are no keys here.' : 'Only deleted keys so far.'}</Empty>
      ) : (
        <Table label="Keys" head={['Name', ...numbers(head)]}>
          {names.map(({ key, revision }) => (
            <tr>
              <td class="wrap">
                <a
                  class={revision === null ? 'entry folder' : 'entry'}
                  href={keyspaceUrl(name, revision === null ? { prefix: key } : { key })}
                >
                  <KeyName name={keyText(key.slice(start) || key)} />
                </a>
              </td>
              {sums === null ? null : <SumCells sum={sums.get(key)} />}
              {hasKeys ? <td class="num">{revision}</td> : null}
            </tr>
          ))}
        </Table>
      )}
      <nav class="key-foot" aria-label="Pages">
        {next === null ? null : (
          <a class="button" href={keyspaceUrl(name, { prefix, from: next.slice(prefix.length) })}>
            Next page
          </a>
        )}
        {hasFolders && !query.has('sizes') ? (
          <a href={`${KEYSPACE_PAGE}?${query}&sizes=true`}>Measure the folders</a>
        ) : null}
      </nav>
    </section>
  )
}

function SumCells({ sum }: { readonly sum: Sum | undefined }) {
  return (
    <>
      <td class="num">{sum && whole(sum.keys)}</td>
      <td class="num">{sum && bytes(sum.bytes)}</td>
    </>
  )
}

export function KeyspaceLookUp({ name }: Pick<Place, 'name'>) {
  return (
    <div class="panel">
      <form class="row" method="get" action={KEYSPACE_PAGE}>
        <input type="hidden" name="name" value={name} />
        <KeyFields name="key" value="" bytesMax={KEYSPACE_KEY_BYTES_MAX} />
        <button type="submit">Open, also if deleted</button>
        <button type="submit" name="list" value="true">
          List as a prefix
        </button>
      </form>
    </div>
  )
}
