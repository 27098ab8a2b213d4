// Shows one page of the key list, with its search and what can be done with its keys.

import { caveatsOf, keysText, marked } from '../../ops/cluster-state/sizes-text.ts'
import { queryOf } from '../../server/client/bulk/list.ts'
import { coversKey } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import { type FolderSizes, LARGEST_SHOWN, type SizedList } from '../model/folder-sizes.ts'
import { sentence } from '../model/key-client.ts'
import { isPlain, KEY_BYTES_MAX, keyFields, keyUrl } from '../model/key-form.ts'
import { folderOf, type KeyList, listUrl } from '../model/key-listing.ts'
import { bytes, plural, seconds } from './format.ts'
import { visible } from './html.ts'
import { ExportButton, HiddenFields } from './key-fields.tsx'
import { KeyName, KeyPath } from './key-path.tsx'
import { Empty, Notice, Table } from './layout.tsx'

type ListProps = { readonly list: SizedList }
type ToolsProps = ListProps & { readonly session: Session }

export function KeyBrowser({ list, session }: ToolsProps) {
  const { keys, problem } = list
  return (
    <section class="panel key-list" aria-label="List of keys">
      <KeyPath place={list} isHere />
      <div class="key-tools">
        <SearchForm list={list} />
        <BulkActions list={list} session={session} />
      </div>
      {problem === null ? null : <Notice level="warn">{visible(sentence(problem))}</Notice>}
      <SearchNote list={list} />
      {list.isBySize && (
        <p class="search-note">{`The largest folders, at most ${LARGEST_SHOWN}. Sort by name for all folders and keys.`}</p>
      )}
      {keys.length > 0 ? <KeyTable list={list} /> : null}
      {keys.length === 0 && problem === null && list.search === null ? (
        <Empty>{emptyText(list)}</Empty>
      ) : null}
      <div class="key-foot">
        <Pages list={list} />
        {keys.some(({ isFolder }) => isFolder) ? <SizesNote list={list} /> : null}
        <ViewForm list={list} />
      </div>
    </section>
  )
}

function emptyText({ prefix, root, after }: KeyList): string {
  if (after !== '') return 'There are no more keys.'
  if (prefix === '') return 'There are no native keys. Keyspaces are listed apart.'
  return prefix === root ? 'There are no keys yet.' : 'There are no keys here.'
}

function SearchForm({ list }: ListProps) {
  const { prefix, root, delimiter, reverse, search } = list
  const label = prefix === root ? 'Search keys' : 'Search this folder'
  return (
    <form method="get" action="/keys">
      <HiddenFields fields={[...prefixFields(prefix), ['delimiter', delimiter]]} />
      {reverse ? <input type="hidden" name="reverse" value="true" /> : null}
      <input
        type="search"
        name="q"
        value={search === null ? '' : visible(search.text)}
        aria-label={label}
        placeholder={label}
        maxlength={KEY_BYTES_MAX}
        spellcheck={false}
        autocomplete="off"
      />
      <button type="submit">Search</button>
    </form>
  )
}

/** Keeps the URL of a form readable, unless a browser would change the prefix. */
function prefixFields(prefix: string): ReturnType<typeof keyFields> {
  return isPlain(prefix) ? [['prefix', prefix]] : keyFields(prefix, 'prefix')
}

/** Export and delete take a prefix, so they are not offered for a search within names. */
function BulkActions({ list, session }: ToolsProps) {
  const { search, keys, delimiter } = list
  if (keys.length === 0 || search?.type === 'anywhere') return null
  const prefix = search?.prefix ?? list.prefix
  const all = search !== null ? 'matches' : prefix === list.root ? 'all' : 'folder'
  // An export has no keys of keyspaces.
  const exported = prefix === '' ? 'native keys' : all
  return (
    <div class="buttons">
      {search === null && keys.some(({ isFolder }) => isFolder) ? (
        <a class="button" href={list.isBySize ? listUrl(list) : `${listUrl(list)}&order=size`}>
          {list.isBySize ? 'Sort by name' : 'Largest folders'}
        </a>
      ) : null}
      <ExportButton prefix={prefix} label={`Export ${exported}`} session={session} />
      {coversKey(session, prefix) && (
        <a class="button" href={`/keys/delete?${queryOf({ prefix, delimiter })}`}>
          {prefix === '' ? 'Delete by prefix…' : `Delete ${all}…`}
        </a>
      )}
    </div>
  )
}

function SearchNote({ list }: ListProps) {
  const { search, keys, next, problem, after } = list
  if (search === null || (problem !== null && keys.length === 0)) return null
  const text = <KeyName name={search.text} max={60} />
  if (search.type === 'start') {
    const anywhere = `${listUrl(list)}&${queryOf({ q: search.text, match: 'anywhere' })}`
    return (
      <p class="search-note">
        Names that begin with {text}. <a href={anywhere}>Search anywhere in names</a>
      </p>
    )
  }
  const none = after === '' ? 'No name contains ' : 'No further name contains '
  const scanned = plural(search.scanned, 'key')
  return (
    <p class="search-note">
      {keys.length === 0 ? none : 'Names that contain '}
      {text}
      {next === null ? `. Searched ${scanned}, to the end.` : ` among the first ${scanned}.`}
    </p>
  )
}

function KeyTable({ list }: ListProps) {
  const { keys, delimiter } = list
  const has = {
    folders: keys.some(({ isFolder }) => isFolder),
    keys: keys.some(({ isFolder }) => !isFolder),
    ttls: keys.some(({ ttlMs }) => ttlMs !== null),
  }
  const figures = [
    ...(has.folders ? ['Keys', 'Size'] : []),
    ...(has.keys ? ['Version'] : []),
    ...(has.ttls ? ['Expires in'] : []),
  ]
  const folder = folderOf(list.prefix, delimiter)
  return (
    <Table
      label="Keys"
      head={[
        'Name',
        ...figures.map(name => [name, name === 'Version' ? 'num version' : 'num'] as const),
      ]}
    >
      {keys.map(({ key, version, ttlMs, isFolder }) => (
        <tr>
          <td class="wrap">
            <a
              class={isFolder ? 'entry folder' : 'entry'}
              href={isFolder ? listUrl({ ...list, prefix: key }) : keyUrl(key)}
            >
              <KeyName name={key.slice(folder.length) || key} />
              {isFolder ? <span class="unseen"> folder</span> : null}
            </a>
          </td>
          {has.folders ? <SizeCells name={key} sizes={isFolder ? list.sizes : null} /> : null}
          {has.keys ? <td class="num version">{isFolder ? '' : version}</td> : null}
          {has.ttls ? <td class="num">{ttlMs === null ? '' : seconds(ttlMs / 1000)}</td> : null}
        </tr>
      ))}
    </Table>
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

function SizesNote({ list }: ListProps) {
  const { sizes, after } = list
  return (
    <p id="sizes" class="dim" role="status">
      {sizes === null ? (
        <a href={`${pageUrl(list, after)}&sizes=true`}>Show sizes</a>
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

function Pages({ list }: ListProps) {
  const { after, next, search } = list
  if (after === '' && next === null) return null
  return (
    <nav class="buttons" aria-label="Pages">
      {after === '' ? null : (
        <a class="button" href={pageUrl(list, '')}>
          First page
        </a>
      )}
      {next === null ? null : (
        <a class="button" href={pageUrl(list, next)}>
          {search?.type === 'anywhere' ? 'Search further' : 'Next page'}
        </a>
      )}
    </nav>
  )
}

/** The URL of the same list or search, from the key after `after`. */
function pageUrl(list: KeyList, after: string): string {
  const { search } = list
  const scan = search?.type === 'anywhere' && { match: 'anywhere', scanned: search.scanned }
  const rest = queryOf({ q: search?.text ?? '', ...scan, after })
  return rest === '' ? listUrl(list) : `${listUrl(list)}&${rest}`
}

function ViewForm({ list }: ListProps) {
  return (
    <details>
      <summary>Folders and order</summary>
      <form class="row" method="get" action="/keys">
        <HiddenFields fields={prefixFields(list.prefix)} />
        <label>
          Folder delimiter
          <input
            name="delimiter"
            value={visible(list.delimiter)}
            placeholder="no folders"
            size={12}
            spellcheck={false}
          />
        </label>
        <label>
          Byte order
          <select name="reverse">
            <option value="false">ascending</option>
            <option value="true" selected={list.reverse}>
              descending
            </option>
          </select>
        </label>
        <button type="submit">List</button>
      </form>
    </details>
  )
}
