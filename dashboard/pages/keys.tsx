// The Keys page: lists a folder, or shows one key's value, place and history, and a form to edit it.

import { type HistoryResult, readKeyHistory } from '../../ops/cluster-state/key-history.ts'
import { textOf } from '../../server/base/bytes.ts'
import { isGeneratedLabel } from '../../server/client/locks/info.ts'
import { coversKey } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import { type KeyLock, lockOfKey } from '../model/client-reader.ts'
import type { SizedList } from '../model/folder-sizes.ts'
import {
  type KeyAccess,
  type KeyLocation,
  type KeyResult,
  nodesFor,
  runKeyOperation,
  TIMEOUT_MS,
} from '../model/key-client.ts'
import {
  fingerprintOf,
  isPlain,
  keyFields,
  keyOf,
  keyUrl,
  typedField,
  valueInField,
} from '../model/key-form.ts'
import { DELIMITER, folderOf, listKeys } from '../model/key-listing.ts'
import { wholeParam } from '../model/params.ts'
import { type PageContext, page } from '../page.ts'
import { bytes, plural, seconds } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import {
  CounterForm,
  ExpiryFields,
  HiddenFields,
  LookUp,
  ValueFields,
} from '../views/key-fields.tsx'
import { HistoryPanel, LastWrite } from '../views/key-history.tsx'
import { KeyBrowser } from '../views/key-list.tsx'
import { KeyPath, keyTitle, WholeName } from '../views/key-path.tsx'
import { Csrf, Notice, Panel } from '../views/layout.tsx'
import { LockFacts } from '../views/lock-panel.tsx'
import { Offer } from '../views/offer.tsx'
import { isUtf8, type ValueForm, ValueView } from '../views/value-view.tsx'

type KeysModel = {
  readonly key: string | null
  readonly form: ValueForm
  /** Whether a JSON value is shown as it is stored, and not indented. */
  readonly isRaw: boolean
  /** Whether a long value is shown to its end. */
  readonly isWhole: boolean
  readonly found: KeyResult | null
  readonly lock: KeyLock | null
  readonly history: HistoryResult | null
  /** The slot that wrote the value, if the history or this dashboard knows it. */
  readonly written: Pick<KeyLocation, 'group' | 'slot'> | null
  /** The result of the submitted form. */
  readonly notice: { readonly level: 'ok' | 'error'; readonly text: string } | null
  /** A rejected form, so that the user need not type it again. */
  readonly draft: URLSearchParams | null
  /** The key list, shown while no key is selected. */
  readonly list: SizedList | null
}

/** A larger value is not put into the text field to be edited. */
const PREFILL_BYTES_MAX = 64 * 1024

export const keysPage = page<KeysModel>({
  path: '/keys',
  role: 'reader',
  scope: 'key',
  section: 'keys',
  title: ({ key }) => (key === null ? 'Keys' : `Key ${visible(cut(key, 60))}`),
  async load(context) {
    const { query } = context
    const form: ValueForm = query.get('as') === 'hex' ? 'hex' : 'text'
    const key = keyOf(query)
    if (key !== null && typeof key !== 'string')
      return { ...EMPTY_MODEL, form, notice: { level: 'error', text: key.problem }, draft: query }
    const notice = noticeOf(query)
    if (key === null) return { ...EMPTY_MODEL, form, notice, list: await loadList(context) }
    return {
      ...(await loadKey(context, key)),
      form,
      isRaw: query.has('as'),
      isWhole: query.has('whole'),
      notice,
    }
  },
  json: ({ key, found, history, lock, written, notice, list }) => ({
    lock,
    key,
    history,
    list,
    problem: notice?.level === 'error' ? notice.text : null,
    found:
      found === null
        ? null
        : { ...found, value: found.value === null ? null : jsonValue(found.value) },
    written,
  }),
  view: (model, { session }) => <Keys model={model} session={session} />,
})

export const EMPTY_MODEL: KeysModel = {
  ...{ key: null, form: 'text', found: null, written: null, notice: null, draft: null, list: null },
  isRaw: false,
  isWhole: false,
  history: null,
  lock: null,
}

async function loadList(context: PageContext): Promise<SizedList> {
  const { query, session, services } = context
  const access = await keyAccessOf(context)
  // Programs that read the JSON form expect all keys, unless they name a delimiter.
  const root = prefixOf(session, query.get('prefix'))
  const list = await listKeys(query, access, root, context.isJson ? '' : DELIMITER)
  if (query.get('order') === 'size' && list.search === null && list.delimiter !== '')
    return services.folderMeter.largest(access, list)
  const sizes = query.get('sizes') === 'true' ? await services.folderMeter.of(access, list) : null
  return { ...list, sizes }
}

export async function loadKey(context: PageContext, key: string): Promise<KeysModel> {
  const [found, history] = await Promise.all([readKey(context, key), historyOf(context, key)])
  const written = context.services.written.of(key, found.version) ?? slotOf(found.version, history)
  const lock = await lockOfKey(await keyAccessOf(context), key, found)
  return { ...EMPTY_MODEL, key, found, history, lock, written }
}

async function historyOf(context: PageContext, key: string): Promise<HistoryResult> {
  const access = await keyAccessOf(context)
  const call = { connections: access.connections, token: access.token, timeoutMs: TIMEOUT_MS }
  return readKeyHistory(nodesFor(access), { key, before: context.query.get('before') }, call)
}

function slotOf(version: string | null, history: HistoryResult): KeysModel['written'] {
  for (const entry of 'problem' in history ? [] : history.entries) {
    if (entry.type !== 'write' || String(entry.version) !== version) continue
    return { group: String(entry.gid), slot: String(entry.slot) }
  }
  return null
}

function jsonValue(value: Buffer): string | { readonly base64: string } {
  return isUtf8(value) ? value.toString('utf8') : { base64: value.toString('base64') }
}

export async function keyAccessOf({ services, session }: PageContext): Promise<KeyAccess> {
  const { connections, bulkConnections, keyNodes, reader } = services
  return {
    connections,
    bulkConnections,
    keyNodes,
    view: await reader.current(),
    token: session.token,
  }
}

export async function readKey(context: PageContext, key: string): Promise<KeyResult> {
  return runKeyOperation({ op: 'get', key }, await keyAccessOf(context))
}

const SUCCESS_TEXTS: Readonly<Record<string, string>> = {
  put: 'Written.',
  add: 'Added.',
  delete: 'Deleted.',
  puthash: 'Written: the hash of the previous value and yours.',
}

function noticeOf(query: URLSearchParams): KeysModel['notice'] {
  const deleted = wholeParam(query.get('deleted'), 0, Number.MAX_SAFE_INTEGER)
  if (deleted !== null) return { level: 'ok', text: `${plural(deleted, 'key')} deleted.` }
  const did = query.get('did')
  const text = Object.hasOwn(SUCCESS_TEXTS, did ?? '') ? SUCCESS_TEXTS[did ?? ''] : undefined
  return text === undefined ? null : { level: 'ok', text }
}

export function Keys({ model, session }: { readonly model: KeysModel; readonly session: Session }) {
  const { key, found, notice, list } = model
  const root = prefixOf(session, list?.prefix ?? key)
  const folder = list?.prefix ?? folderOf(key ?? '', DELIMITER)
  const place = { root, prefix: folder, delimiter: DELIMITER, reverse: false }
  return (
    <>
      <div class="title-row keys-title">
        <h1>Keys</h1>
        <div class="buttons">
          <a class="button" href="/keys/keyspace">
            etcd keyspaces
          </a>
          {coversKey(session, folder.startsWith(root) ? folder : root) && (
            <a class="button primary" href={`/keys/new?prefix=${encodeURIComponent(folder)}`}>
              New key
            </a>
          )}
        </div>
      </div>
      <Scope grant={session.grant} />
      {notice === null ? null : <Notice level={notice.level}>{visible(notice.text)}</Notice>}
      {list === null ? <KeyPath place={place} /> : <KeyBrowser list={list} session={session} />}
      {key === null || found === null ? (
        <LookUp
          start={folder || root}
          isOpen={list === null || list.problem !== null}
          draft={model.draft ?? undefined}
        />
      ) : (
        <div class="halves">
          <ValuePanel model={{ ...model, key, found }} />
          {coversKey(session, key) && (
            <Offer>
              <Write model={{ ...model, key, found }} session={session} />
            </Offer>
          )}
        </div>
      )}
      {model.history === null ? null : <HistoryPanel history={model.history} />}
    </>
  )
}

function Scope({ grant }: Pick<Session, 'grant'>) {
  const prefixes = grant.rights?.readable.map(textOf) ?? []
  if (prefixes.length === 0 || prefixes.includes('')) return null
  return (
    <p class="keys-scope">
      {`The token ${visible(grant.name)} is for keys that begin with `}
      {prefixes.map((prefix, at) => (
        <>
          {at > 0 && ' or '}
          <a href={`/keys?prefix=${encodeURIComponent(prefix)}`}>
            <code class="key">{visible(prefix)}</code>
          </a>
        </>
      ))}{' '}
      only.
    </p>
  )
}

/** The prefix of the session's token that has this key, or else its first; '' if it has none. */
export function prefixOf({ grant }: Session, key: string | null = null): string {
  const prefixes = grant.rights?.readable.map(textOf) ?? []
  return prefixes.toSorted().find(prefix => key?.startsWith(prefix)) ?? prefixes[0] ?? ''
}

/** The model once a key is selected. */
type KeyModel = KeysModel & { readonly key: string; readonly found: KeyResult }

type KeyProps = { readonly model: KeyModel }

function ValuePanel({ model }: KeyProps) {
  const { key, found, form, isRaw, isWhole, lock } = model
  const isBareLock = lock?.holder && form === 'text' && isGeneratedLabel(lock.holder.value)
  return (
    <Panel title={keyTitle(key)}>
      {found.isAbsent ? <p>Key not found.</p> : null}
      {model.history === null ? null : <LastWrite history={model.history} />}
      {found.problem !== null && !found.isAbsent ? (
        <Notice level="error">{visible(found.problem)}</Notice>
      ) : null}
      {lock === null ? null : <LockFacts lock={lock} />}
      {found.value === null || isBareLock ? null : (
        <ValueView
          value={found.value}
          form={form}
          isRaw={isRaw}
          isWhole={isWhole}
          url={keyUrl(key)}
        />
      )}
      <KeyDetails model={model} />
      <Offer>
        <p>
          <a href={`/requests?key=${encodeURIComponent(key)}`}>
            Slow and failed requests for this key
          </a>
        </p>
      </Offer>
    </Panel>
  )
}

function KeyDetails({ model }: KeyProps) {
  const { key, found, written } = model
  const { shard, group, config } = found.place
  const link = (text: string | null, href: string) =>
    text === null ? '–' : <a href={href}>{text}</a>
  return (
    <dl class="facts">
      <WholeName name={key} />
      {isPlain(key) ? null : (
        <>
          <dt>Key, encoded</dt>
          <dd class="mono">{encodeURIComponent(key)}</dd>
        </>
      )}
      <dt>Version</dt>
      <dd>{found.version ?? '–'}</dd>
      {found.ttl === null ? null : (
        <>
          <dt>Expires in</dt>
          <dd>{seconds(Number(found.ttl))}</dd>
        </>
      )}
      <dt>Shard</dt>
      <dd>{link(shard, `/shards/${shard}`)}</dd>
      <dt>Group</dt>
      <dd>{link(group, `/groups/${group}`)}</dd>
      <dt>Configuration</dt>
      <dd>{link(config, `/configs/${config}`)}</dd>
      {found.value === null ? null : (
        <>
          <dt>Written in slot</dt>
          <dd>
            {written === null
              ? 'not known'
              : link(written.slot, `/groups/${written.group}/instances/${written.slot}`)}
          </dd>
        </>
      )}
    </dl>
  )
}

/** Why the text field is not prefilled with the current value; null if it is. */
function noPrefillReason({ value, isAbsent }: KeyResult): string | null {
  if (isAbsent) return null
  if (value === null) return 'The current value is not known; Put replaces the entire value.'
  if (value.length <= PREFILL_BYTES_MAX) return null
  return `The value, of ${bytes(value.length)}, is too large to be edited here; Put replaces the entire value.`
}

function Write({ model, session }: { readonly model: KeyModel; readonly session: Session }) {
  const { key, found, form } = model
  const draftWith = (field: string) => (model.draft?.has(field) ? model.draft : undefined)
  const draft = draftWith('value')
  const reason = noPrefillReason(found)
  const known = reason === null ? valueInField(found.value ?? Buffer.alloc(0), form) : null
  const field = draft === undefined ? (known ?? { text: '', form }) : typedField(draft)
  return (
    <Panel title="Edit">
      {reason === null ? null : <Notice level="warn">{reason}</Notice>}
      <form class="stack" method="post" action="/keys">
        <Csrf session={session} />
        <HiddenFields fields={keyFields(key)} />
        {known === null ? null : <input type="hidden" name="shown" value={fingerprintOf(known)} />}
        <ValueFields field={field} />
        <ExpiryFields ttl={found.ttl} draft={draft} />
        <Condition found={found} mustChoose={reason !== null || draft !== undefined} />
        <div class="buttons">
          <button class="primary" type="submit" name="op" value="put">
            Put
          </button>
          <button
            type="submit"
            name="op"
            value="puthash"
            title="Stores a hash of the old value and this one, and returns the old value"
          >
            PutHash
          </button>
          <button class="danger" type="submit" name="op" value="delete" disabled={found.isAbsent}>
            Delete
          </button>
        </div>
      </form>
      <CounterForm name={key} found={found} session={session} draft={draftWith('amount')} />
    </Panel>
  )
}

/** With `mustChoose` no condition is preselected, so one click cannot overwrite an unseen value. */
function Condition({
  found,
  mustChoose,
}: {
  readonly found: KeyResult
  readonly mustChoose: boolean
}) {
  const { version, isAbsent } = found
  return (
    <label>
      Condition
      <select name="condition" required>
        {mustChoose ? (
          <option value="" selected>
            choose one
          </option>
        ) : null}
        <option value="any">always</option>
        {version !== null && !isAbsent ? (
          <option value={version} selected={!mustChoose}>
            {`if still at version ${version}`}
          </option>
        ) : null}
        <option value="*" selected={isAbsent && !mustChoose}>
          if the key does not exist
        </option>
      </select>
    </label>
  )
}
