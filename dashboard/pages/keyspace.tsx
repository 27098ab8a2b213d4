// The keyspaces on the Keys page: picks one, lists a folder, shows a key's revisions, and reverts one.

import { percentEncoded } from '../../ops/cluster-state/key-history.ts'
import {
  callFor,
  type Folder,
  mayRevert,
  type PastChange,
  readFolder,
  readSums,
  type Sum,
  writeIfUnchanged,
} from '../../ops/cluster-state/keyspace-keys.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import { KEYSPACE_KEY_BYTES_MAX } from '../../server/base/limits.ts'
import { KEYSPACE_NAME } from '../../server/base/tokens.ts'
import { Catalog } from '../../server/client/keyspaces/catalog.ts'
import { REAL_ENVIRONMENT } from '../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../server/client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import { keyText } from '../../server/telemetry/keys/key-text.ts'
import { sentence, TIMEOUT_MS } from '../model/key-client.ts'
import { DELIMITER, folderOf, PAGE_KEYS } from '../model/key-listing.ts'
import {
  bytesIn,
  FormError,
  KEYSPACE_PAGE,
  keyspaceUrl,
  positionIn,
} from '../model/keyspace-form.ts'
import {
  type KeyPast,
  linkOver,
  liveValue,
  readChange,
  readKeyPast,
} from '../model/keyspace-reader.ts'
import { TENANT_PAGE, tenantUrl } from '../model/tenant-reader.ts'
import { diffOf } from '../model/value-diff.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { bytes, whole } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { KeyName } from '../views/key-path.tsx'
import { Diff, KeyspaceKey } from '../views/keyspace-key.tsx'
import {
  KeyspaceList,
  KeyspaceLookUp,
  KeyspacePath,
  type KeyspaceRow,
  KeyspaceTable,
  type Sums,
} from '../views/keyspace-list.tsx'
import { FORM_ID_FIELD, Notice } from '../views/layout.tsx'
import { keyAccessOf } from './keys.tsx'

/** `name` and `key` are '' unless one is chosen. */
type Model = {
  readonly name: string
  readonly key: ByteString
  readonly prefix: ByteString
  readonly keyspaces: readonly KeyspaceRow[] | null
  readonly folder: Folder | null
  readonly sums: Sums | null
  readonly past: KeyPast | null
  readonly problem: string | null
}

/** `target` is null for a deletion. `lease` is as in a put: null keeps the key's own. */
type Revert = {
  readonly name: string
  readonly key: ByteString
  readonly current: PastChange
  readonly target: PastChange | null
  readonly lease: bigint | null
}

const NOTHING = {
  key: '',
  prefix: '',
  keyspaces: null,
  folder: null,
  sums: null,
  past: null,
  problem: null,
}
const MEASURED_MAX: Sum = { keys: 200_000, bytes: 128 * 1024 ** 2 }
const CHANGED = 'The key has changed since it was shown. Nothing was changed.'
const LEASED =
  'The key may be a lock that is held, so it can return only to values of its current lease. Nothing was changed.'

export const keyspacePage = page<Model>({
  path: KEYSPACE_PAGE,
  role: 'admin',
  section: 'keys',
  title: ({ name }) => (name === '' ? 'Keyspaces' : `Keyspace ${visible(cut(name, 63))}`),
  load: context => load(context, context.query),
  json: ({ name, key, keyspaces, folder, sums, past, problem }) => ({
    name,
    key: percentEncoded(key),
    keyspaces: keyspaces ?? undefined,
    names: folder?.names.map(one => ({
      ...one,
      ...sums?.get(one.key),
      key: percentEncoded(one.key),
    })),
    revisions: past?.revisions.map(({ entry, load, write, diff }) => ({
      revision: entry.modRevision,
      isDeleted: entry.version === 0,
      load,
      write,
      diff,
    })),
    problem,
  }),
  view: (model, context) => <Keyspace model={model} context={context} />,
})

export const revertAction: Action = {
  path: KEYSPACE_PAGE,
  role: 'admin',
  async run(context, form) {
    try {
      const client = await clientOf(context, form)
      const revert = await revertOf(client, form)
      if (!mayRevert(revert.current, revert.target)) throw new FormError(LEASED)
      if (!isConfirmed(form)) return confirmation(context, revert, form)
      const { name, key, current, target, lease } = revert
      const to = target === null ? 'its absence' : `revision ${target.entry.modRevision}`
      const what = `revert of a key of ${bytes(key.length)} in keyspace ${name} to ${to}`
      const work = () =>
        writeIfUnchanged(client, current, target && { value: target.entry.value, lease })
      const resultOf = (isDone: boolean) => (isDone ? 'done' : 'refused: the key has changed')
      if (!(await context.services.audit.around(context.session.grant.name, what, work, resultOf)))
        throw new FormError(CHANGED)
      return { type: 'go', to: `${keyspaceUrl(name, { key })}&did=revert` }
    } catch (error) {
      const model = { ...(await load(context, form)), problem: problemOf(error) }
      const body = <Keyspace model={model} context={context} />
      return { type: 'show', status: 409, section: 'keys', title: 'Keys', body }
    }
  },
}

async function load(context: PageContext, fields: URLSearchParams): Promise<Model> {
  const name = fields.get('name') ?? ''
  const empty = { ...NOTHING, name }
  try {
    if (name === '') return { ...empty, ...(await listOf(await catalogOf(context))) }
    const client = await clientOf(context, fields)
    const key = bytesIn(fields, 'key')
    if (key === '' || fields.has('list')) {
      const prefix = key || bytesIn(fields, 'prefix')
      const folder = await readFolder(client, {
        prefix,
        // The URL has the prefix only once, since twice the longest exceeds the limit on headers.
        from: prefix + bytesIn(fields, 'from').slice(0, KEYSPACE_KEY_BYTES_MAX + 1 - prefix.length),
        limit: PAGE_KEYS,
      })
      const listed = { ...empty, prefix, folder }
      if (!fields.has('sizes')) return listed
      return await sumsOf(client, prefix).then(
        sums => ({ ...listed, sums }),
        (error: unknown) => ({ ...listed, problem: problemOf(error) }),
      )
    }
    const start = positionIn(fields, 'at')
    const query = { key, start, hasWholeDiff: fields.has('wholeDiff') }
    const past = await readKeyPast(await keyAccessOf(context), client, query)
    return { ...empty, key, prefix: folderOf(key, DELIMITER), past }
  } catch (error) {
    const subject = name === '' ? 'The keyspaces cannot be listed. ' : ''
    return { ...empty, problem: subject + problemOf(error) }
  }
}

function problemOf(error: unknown): string {
  if (error instanceof ShardglassError) return sentence(errorText(error))
  if (error instanceof FormError) return error.message
  throw error
}

export async function catalogOf(context: PageContext): Promise<Catalog> {
  const link = linkOver(await keyAccessOf(context), undefined)
  const { shardmasters } = context.services.clients.of(context.session.token)
  return new Catalog({ link, shardmasters, environment: REAL_ENVIRONMENT, timeoutMs: TIMEOUT_MS })
}

async function listOf(catalog: Catalog): Promise<Pick<Model, 'keyspaces' | 'problem'>> {
  try {
    const { keyspaces, problem } = await catalog.list()
    const missing = 'The list of keyspaces cannot be read, so those without a token are missing.'
    return { keyspaces, problem: problem && `${missing} ${sentence(problem)}` }
  } catch (error) {
    // The names alone need no shardmaster.
    const problem = `The figures cannot be read. ${problemOf(error)}`
    return { keyspaces: await catalog.names(), problem }
  }
}

async function sumsOf(client: KeyspaceClient, prefix: ByteString): Promise<Sums> {
  const onMore = (total: Sum): void => {
    if (total.keys < MEASURED_MAX.keys && total.bytes < MEASURED_MAX.bytes) return
    const limit = `${whole(MEASURED_MAX.keys)} keys or ${bytes(MEASURED_MAX.bytes)}`
    throw new FormError(`This page measures up to ${limit}. For more, use shardctl du --keyspace.`)
  }
  return readSums(client, { prefix, delimiter: DELIMITER, timeoutMs: TIMEOUT_MS, onMore })
}

async function clientOf(context: PageContext, fields: URLSearchParams): Promise<KeyspaceClient> {
  const name = fields.get('name') ?? ''
  if (!KEYSPACE_NAME.test(name)) throw new FormError('There is no keyspace of this name.')
  const keyspace = await (await catalogOf(context)).resolve(name)
  const link = linkOver(await keyAccessOf(context), context.traceParent)
  return new KeyspaceClient({ ...keyspace, caller: null, link, environment: REAL_ENVIRONMENT })
}

async function revertOf(client: KeyspaceClient, form: URLSearchParams): Promise<Revert> {
  const key = bytesIn(form, 'key')
  const current = await readChange(client, key, null)
  if (current === null || String(current.entry.modRevision) !== form.get('shown'))
    throw new FormError(CHANGED)
  const place = { name: form.get('name') ?? '', key, current }
  if (form.get('op') === 'delete') return { ...place, target: null, lease: null }
  const position = positionIn(form, 'to')
  const target = position && (await readChange(client, key, position))
  if (!target?.entry.version) throw new FormError('That value is compacted. Nothing was changed.')
  if (current.entry.version > 0) return { ...place, target, lease: null }
  // A lease that ends after the confirmation was shown fails the put, or the key would never expire.
  const { lease } = target.entry
  const hasLease = isConfirmed(form)
    ? form.has('leased')
    : (await callFor('lease', client, { type: 'lease', lease, keysFrom: null })).seconds > 0
  return { ...place, target, lease: hasLease ? lease : 0n }
}

function confirmation({ session }: PageContext, revert: Revert, form: URLSearchParams): Outcome {
  const { name, key, current, target, lease } = revert
  const own = ['csrf', FORM_ID_FIELD, 'sure', 'leased']
  const fields = [...form].filter(([field]) => !own.includes(field))
  const effect =
    target === null ? 'will be deleted' : `gets the value of revision ${target.entry.modRevision}`
  const body = (
    <Confirmation
      title="Revert this key?"
      heading="Its watchers see the change at once"
      action={KEYSPACE_PAGE}
      fields={lease ? [...fields, ['leased', 'true']] : fields}
      yes={target === null ? 'Delete key' : 'Revert key'}
      back={keyspaceUrl(name, { key })}
      session={session}
    >
      <p>
        <KeyName name={keyText(key)} max={400} />
        {` in ${name} ${effect}, if it is still at revision ${current.entry.modRevision}. `}
        {leaseText(revert)}
      </p>
      <Diff lines={diffOf(liveValue(current), liveValue(target))} />
    </Confirmation>
  )
  return { type: 'show', status: 200, section: 'keys', title: 'Revert a key', body }
}

function leaseText({ current, target, lease }: Revert): string {
  if (target === null) return ''
  if (lease) return 'It is attached to its former lease again.'
  if (current.entry.lease !== 0n) return 'It keeps its current lease.'
  return target.entry.lease === 0n ? '' : 'That value had a lease; the key will now not expire.'
}

function Keyspace({ model, context }: { readonly model: Model; readonly context: PageContext }) {
  const { name, key, prefix, keyspaces, folder, sums, past, problem } = model
  const { query, session } = context
  return (
    <>
      <div class="title-row keys-title">
        <h1>Keys</h1>
        <a href={KEYSPACE_NAME.test(name) ? tenantUrl(name) : TENANT_PAGE}>
          Calls, settings and credentials →
        </a>
      </div>
      {query.has('did') ? <Notice level="ok">Reverted.</Notice> : null}
      {problem === null ? null : <Notice level="error">{visible(problem)}</Notice>}
      {keyspaces === null ? null : <KeyspaceTable keyspaces={keyspaces} />}
      {folder === null ? null : (
        <KeyspaceList name={name} prefix={prefix} folder={folder} sums={sums} query={query} />
      )}
      {keyspaces === null && folder === null ? <KeyspacePath name={name} prefix={prefix} /> : null}
      {past === null ? null : (
        <KeyspaceKey place={{ name, key }} past={past} query={query} session={session} />
      )}
      {name === '' || past !== null ? null : <KeyspaceLookUp name={name} />}
    </>
  )
}
