// The Keys page: lists keys, and shows one key's value, location and history, with a form to edit it.

import { type HistoryResult, readKeyHistory } from '../../ops/views/key-history.ts'
import { isGeneratedLabel } from '../../server/client/locks/info.ts'
import { hasRole } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import { type KeyLock, lockOfKey } from '../model/client-reader.ts'
import {
  type KeyAccess,
  type KeyLocation,
  type KeyResult,
  nodesFor,
  runKeyOperation,
  TIMEOUT_MS,
} from '../model/key-client.ts'
import {
  type FieldValue,
  fingerprintOf,
  isPlain,
  KEY_BYTES_MAX,
  keyFields,
  keyInField,
  keyOf,
  valueInField,
} from '../model/key-form.ts'
import { type PageContext, page } from '../page.ts'
import { bytes, seconds } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { CounterForm, ExpiryFields } from '../views/key-fields.tsx'
import { HistoryPanel, LastWrite } from '../views/key-history.tsx'
import { KeyBrowser, type KeyList, listKeys } from '../views/key-list.tsx'
import { Csrf, Notice, Panel } from '../views/layout.tsx'
import { LockFacts } from '../views/lock-panel.tsx'
import { isUtf8, type ValueForm, ValueView } from '../views/value-view.tsx'

type KeysModel = {
  readonly key: string | null
  readonly form: ValueForm
  readonly found: KeyResult | null
  readonly lock: KeyLock | null
  readonly history: HistoryResult | null
  /** The slot that wrote the value, if the history or this dashboard knows it. */
  readonly written: Pick<KeyLocation, 'group' | 'slot'> | null
  /** The result of the submitted form. */
  readonly notice: { readonly level: 'ok' | 'warn' | 'bad'; readonly text: string } | null
  /** The value from a rejected form, so that the user need not type it again. */
  readonly draft: FieldValue | null
  /** The key list, shown while no key is selected. */
  readonly list: KeyList | null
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
      return { ...EMPTY_MODEL, form, notice: { level: 'bad', text: key.problem } }
    if (key === null) {
      const list = await listKeys(query, await keyAccessOf(context), prefixOf(context.session))
      return { ...EMPTY_MODEL, form, list }
    }
    return { ...(await loadKey(context, key)), form, notice: noticeOf(query.get('did')) }
  },
  json: ({ key, found, history, lock, written, notice, list }) => ({
    lock,
    key,
    history,
    list,
    problem: notice?.level === 'bad' ? notice.text : null,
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
  history: null,
  lock: null,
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
  const { connections, keyNodes, reader } = services
  return { connections, keyNodes, view: await reader.current(), token: session.token }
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

function noticeOf(did: string | null): KeysModel['notice'] {
  const text = Object.hasOwn(SUCCESS_TEXTS, did ?? '') ? SUCCESS_TEXTS[did ?? ''] : undefined
  return text === undefined ? null : { level: 'ok', text }
}

export function Keys({ model, session }: { readonly model: KeysModel; readonly session: Session }) {
  const { key, found, notice } = model
  const mayWrite = hasRole(session, 'writer')
  return (
    <>
      <h1>Keys</h1>
      <LookUp model={model} session={session} />
      {notice === null ? null : <Notice level={notice.level}>{visible(notice.text)}</Notice>}
      {key === null || found === null ? (
        <>
          <p class="dim">Reads are linearizable, from the group that owns the key’s shard now.</p>
          {model.list === null ? null : <KeyBrowser list={model.list} />}
        </>
      ) : (
        <div class="halves">
          <ValuePanel model={{ ...model, key, found }} hasLinks={prefixOf(session) === ''} />
          {mayWrite ? <Write model={{ ...model, key, found }} session={session} /> : null}
        </div>
      )}
      {model.history === null ? null : (
        <HistoryPanel history={model.history} hasLinks={prefixOf(session) === ''} />
      )}
    </>
  )
}

/** The key prefix to which the session's token is restricted; '' for none. */
function prefixOf({ grant }: Session): string {
  return Buffer.from(grant.keyPrefix, 'latin1').toString('utf8')
}

function LookUp({ model, session }: { readonly model: KeysModel; readonly session: Session }) {
  const prefix = prefixOf(session)
  const { text, isEncoded } = keyInField(model.key ?? prefix)
  return (
    <>
      {prefix === '' ? null : (
        <p>
          {`The token ${session.grant.name} is for keys that begin with `}
          <code class="key">{visible(prefix)}</code> only.
        </p>
      )}
      <form class="row" method="get" action="/keys">
        <label class="grow">
          Key
          <input
            name="key"
            value={text}
            required
            maxlength={3 * KEY_BYTES_MAX}
            spellcheck={false}
            autocomplete="off"
          />
        </label>
        <label>
          Key given as
          <select name="keyAs">
            <option value="text">text</option>
            <option value="url" selected={isEncoded}>
              percent-encoded (%0A)
            </option>
          </select>
        </label>
        <label>
          Value as
          <select name="as">
            <option value="text">text</option>
            <option value="hex" selected={model.form === 'hex'}>
              hexadecimal
            </option>
          </select>
        </label>
        <button class="primary" type="submit">
          Look up
        </button>
      </form>
    </>
  )
}

/** The model once a key is selected. */
type KeyModel = KeysModel & { readonly key: string; readonly found: KeyResult }

/** `hasLinks`: whether the token may open the cluster's pages. */
type KeyProps = { readonly model: KeyModel; readonly hasLinks: boolean }

function ValuePanel({ model, hasLinks }: KeyProps) {
  const { key, found, form, lock } = model
  const isBareLock = lock?.holder && form === 'text' && isGeneratedLabel(lock.holder.value)
  return (
    <Panel title={cut(visible(key), 200)}>
      {found.isAbsent ? <p>Key not found.</p> : null}
      {model.history === null ? null : <LastWrite history={model.history} />}
      {found.problem !== null && !found.isAbsent ? (
        <Notice level="bad">{visible(found.problem)}</Notice>
      ) : null}
      {lock === null ? null : <LockFacts lock={lock} hasLinks={hasLinks} />}
      {found.value === null || isBareLock ? null : <ValueView value={found.value} form={form} />}
      <KeyDetails model={model} hasLinks={hasLinks} />
      {hasLinks ? (
        <p>
          <a href={`/requests?key=${encodeURIComponent(key)}`}>
            Slow and failed requests for this key
          </a>
        </p>
      ) : null}
    </Panel>
  )
}

function KeyDetails({ model, hasLinks }: KeyProps) {
  const { key, found, written } = model
  const { shard, group, config } = found.place
  const link = (text: string | null, href: string) => {
    if (text === null) return '–'
    return hasLinks ? <a href={href}>{text}</a> : text
  }
  return (
    <dl class="facts">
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
      <dd>{shard === null ? '–' : <a href={`/shards/${shard}`}>{shard}</a>}</dd>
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
  const { key, found, form, draft } = model
  const reason = noPrefillReason(found)
  const known = reason === null ? valueInField(found.value ?? Buffer.alloc(0), form) : null
  const field = draft ?? known ?? { text: '', form }
  return (
    <Panel title="Edit">
      {reason === null ? null : <Notice level="warn">{reason}</Notice>}
      <form class="stack" method="post" action="/keys">
        <Csrf session={session} />
        {keyFields(key).map(([name, value]) => (
          <input type="hidden" name={name} value={value} />
        ))}
        {known === null ? null : <input type="hidden" name="shown" value={fingerprintOf(known)} />}
        <label>
          Value
          <textarea name="value" rows={6} spellcheck={false}>{`\n${field.text}`}</textarea>
        </label>
        <label>
          Written as
          <select name="as">
            <option value="text">text (line endings are stored as LF)</option>
            <option value="hex" selected={field.form === 'hex'}>
              hexadecimal
            </option>
          </select>
        </label>
        <ExpiryFields ttl={found.ttl} />
        <Condition found={found} mustChoose={reason !== null || draft !== null} />
        <div class="buttons">
          <button class="primary" type="submit" name="op" value="put">
            Put
          </button>
          <button type="submit" name="op" value="puthash">
            PutHash
          </button>
          <button class="danger" type="submit" name="op" value="delete" disabled={found.isAbsent}>
            Delete
          </button>
        </div>
      </form>
      <CounterForm name={key} found={found} session={session} />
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
        <option value="*" selected={isAbsent}>
          if the key does not exist
        </option>
      </select>
    </label>
  )
}
