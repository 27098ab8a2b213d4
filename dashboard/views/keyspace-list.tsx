// Shows the keyspaces, or one page of a folder in one of them, in the style of the key list.

import type { Folder } from '../../ops/views/keyspace-keys.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import { DELIMITER, folderOf } from '../model/key-listing.ts'
import { KEYSPACE_PAGE, keyspaceUrl, keyText } from '../model/keyspace-form.ts'
import { KeyFields } from './key-fields.tsx'
import { KeyName, namesOf } from './key-path.tsx'
import { Empty, Table } from './layout.tsx'

/** `name` is '' until a keyspace is chosen. */
type Place = { readonly name: string; readonly prefix: ByteString }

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

export function KeyspaceList(props: Place & { readonly folder: Folder }) {
  const { name, prefix, folder } = props
  const { names, next } = folder
  const start = folderOf(prefix, DELIMITER).length
  const urlOf = (key: ByteString, isFolder: boolean): string =>
    name === '' ? keyspaceUrl(key) : keyspaceUrl(name, isFolder ? { prefix: key } : { key })
  const hasKeys = names.some(({ revision }) => revision !== null)
  return (
    <section class="panel key-list" aria-label="List of keys">
      <KeyspacePath name={name} prefix={prefix} />
      {names.length === 0 ? (
        <Empty>{next === null ? 'There are no keys here.' : 'Only deleted keys so far.'}</Empty>
      ) : (
        <Table label="Keys" head={['Name', ...(hasKeys ? [['Revision', 'num'] as const] : [])]}>
          {names.map(({ key, revision }) => (
            <tr>
              <td class="wrap">
                <a
                  class={revision === null ? 'entry folder' : 'entry'}
                  href={urlOf(key, revision === null)}
                >
                  <KeyName name={keyText(key.slice(start) || key)} />
                </a>
              </td>
              {hasKeys ? <td class="num">{revision}</td> : null}
            </tr>
          ))}
        </Table>
      )}
      {next === null ? null : (
        <nav class="key-foot" aria-label="Pages">
          <a class="button" href={keyspaceUrl(name, { prefix, from: next })}>
            Next page
          </a>
        </nav>
      )}
    </section>
  )
}

export function KeyspaceLookUp({ name }: Pick<Place, 'name'>) {
  return (
    <div class="panel">
      <form class="row" method="get" action={KEYSPACE_PAGE}>
        <input type="hidden" name="name" value={name} />
        <KeyFields name="key" value="" />
        <button type="submit">Open, also if deleted</button>
        <button type="submit" name="list" value="true">
          List as a prefix
        </button>
      </form>
    </div>
  )
}
