// The Settings page: tokens, backup jobs, the support report, and the audit log of changes.

import { memoryText } from '../../ops/cluster-state/client-text.ts'
import { type LastBackup, lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import { ROLES, type Role, TOKEN_NAME, takesPrefix } from '../../server/base/tokens.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { Delivery, ListedToken } from '../../server/client/shardmaster/token-calls.ts'
import type { AuditEntry } from '../auth/audit.ts'
import type { Session } from '../auth/session.ts'
import { usageOf } from '../model/client-reader.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { creationText, revocationText } from '../recorder/token-changes.ts'
import { BackupPanel } from '../views/backup-panel.tsx'
import { ClientLink, LastUsed } from '../views/client-table.tsx'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { time } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Csrf, Empty, Notice, Panel, Table, Time } from '../views/layout.tsx'
import { ReportPanel } from '../views/report-panel.tsx'
import { timed } from '../views/times.tsx'

type SettingsModel = {
  readonly at: number
  /** The valid tokens whose name contains `search`. */
  readonly tokens: readonly (ListedToken & { readonly lastUsedAt: number | null })[]
  readonly search: string
  /** Which uses of a token the nodes may have missed. */
  readonly usageNote: string
  /** Why the tokens cannot be listed. */
  readonly tokensError: string | null
  readonly audit: readonly AuditEntry[]
  readonly lastBackup: LastBackup | null
}

const TOKENS_SHOWN = 50
const AUDIT_SHOWN = 100
const DAY_MS = 86_400_000
const LIST_MS = 2_000

const ROLE_TEXTS: Readonly<Record<Role, string>> = {
  monitor: 'metrics and status, but no keys',
  reader: 'can also read keys and traces',
  writer: 'can also write keys',
  backup: 'can only make backups',
  admin: 'can also manage configurations, leaders and tokens',
}

export const settings = page<SettingsModel>({
  path: '/settings',
  role: 'admin',
  section: 'settings',
  title: () => 'Settings',
  load: modelOf,
  view: (model, { session }) => <Settings model={model} session={session} />,
})

async function modelOf({ services, session, query }: PageContext): Promise<SettingsModel> {
  const view = await services.reader.current()
  const store = services.clients.of(session.token).shardmasters.tokens
  const tokens = await store.list({ timeoutMs: LIST_MS }).catch(error => {
    if (!(error instanceof ShardglassError)) throw error
    return errorText(error)
  })
  const usage = await usageOf({ ...services, view, token: session.token })
  const search = query.get('search')?.trim() ?? ''
  const at = services.nowMs()
  return {
    at,
    tokens: (typeof tokens === 'string' ? [] : tokens)
      .filter(
        ({ state, name }) => state === 'valid' && name.toLowerCase().includes(search.toLowerCase()),
      )
      .map(token => ({ ...token, lastUsedAt: usage.lastUsedAt.get(token.name) ?? null })),
    search,
    usageNote: memoryText(usage, at),
    tokensError: typeof tokens === 'string' ? tokens : null,
    audit: services.audit.newest(AUDIT_SHOWN),
    lastBackup: lastBackupOf(view.nodes),
  }
}

type CreatedToken = Delivery & { readonly name: string; readonly token: string }
type SettingsProps = {
  readonly model: SettingsModel
  readonly session: Session
  readonly created?: CreatedToken
  readonly problem?: string
  /** The rejected form for a new token, to be corrected. */
  readonly draft?: URLSearchParams | undefined
}

function Settings({ model, session, created, problem, draft }: SettingsProps) {
  return (
    <>
      <h1>Settings</h1>
      {problem === undefined ? null : <Notice level="bad">{visible(problem)}</Notice>}
      {created === undefined ? null : <NewToken {...created} />}
      <div class="halves token-panels">
        <Tokens model={model} session={session} />
        <CreateToken session={session} draft={draft} />
      </div>
      <div class="halves">
        <BackupPanel last={model.lastBackup} nowMs={model.at} session={session} />
        <ReportPanel session={session} />
      </div>
      <Panel
        title="Audit log"
        note="what was done through the dashboard, and all changes of tokens, newest first"
      >
        <AuditTable entries={model.audit} />
      </Panel>
    </>
  )
}

function NewToken({ name, token, unconfirmed }: CreatedToken) {
  return (
    <Notice level="ok">
      <p>{`The token ${name} was created. It is shown only once; only its hash is stored:`}</p>
      <pre tabindex={0}>{token}</pre>
      {unconfirmed.length > 0 && <p>{`Not yet accepted by: ${unconfirmed.join(', ')}.`}</p>}
    </Notice>
  )
}

function Tokens({ model, session }: SettingsProps) {
  return (
    <Panel title="Tokens" class="tokens" note="changes apply to the whole cluster">
      {model.tokensError !== null && <Notice level="bad">{visible(model.tokensError)}</Notice>}
      {(model.search !== '' || model.tokens.length > TOKENS_SHOWN) && <TokenSearch {...model} />}
      <Table label="Tokens" head={['Name', 'Role', 'Keys', 'Expires', 'Last used', '']}>
        {model.tokens
          .slice(0, TOKENS_SHOWN)
          .map(({ name, role, prefix, keyspaces, permissions, expiresAt, lastUsedAt }) => (
            <tr>
              <th scope="row">
                <ClientLink name={name} />
              </th>
              <td>{role}</td>
              <td>
                {prefix === undefined ? (
                  (keyspaces?.map(one => one.name).join(', ') ?? (permissions ? '' : 'all'))
                ) : (
                  <code>{`${visible(prefix)}…`}</code>
                )}
                {permissions?.map(one => (
                  <div>
                    {one.access} <code>{`${visible(one.prefix)}…`}</code>
                  </div>
                ))}
              </td>
              <td>
                {expiresAt === undefined ? 'never' : <Time ms={expiresAt} text={time(expiresAt)} />}
              </td>
              <td>
                <LastUsed at={lastUsedAt} nowMs={model.at} />
              </td>
              <td>
                {name === session.grant.name ? (
                  <span class="dim">in use by you</span>
                ) : (
                  <form method="post" action="/settings/revoke">
                    <Csrf session={session} />
                    <input type="hidden" name="name" value={name} />
                    <button class="quiet" type="submit" aria-label={`Revoke ${name}`}>
                      Revoke
                    </button>
                  </form>
                )}
              </td>
            </tr>
          ))}
      </Table>
      <p class="dim">{timed(model.usageNote)}</p>
    </Panel>
  )
}

function TokenSearch({ search, tokens }: SettingsModel) {
  return (
    <form class="row" method="get" action="/settings">
      <label>
        {`Name contains (${Math.min(tokens.length, TOKENS_SHOWN)} of ${tokens.length} shown)`}
        <input name="search" type="search" value={search} maxlength={64} spellcheck={false} />
      </label>
      <button type="submit">Search</button>
    </form>
  )
}

function CreateToken({ session, draft }: Pick<SettingsProps, 'session' | 'draft'>) {
  const typed = (name: string): string => draft?.get(name) ?? ''
  return (
    <Panel title="Create a token">
      <form class="stack" method="post" action="/settings/tokens">
        <Csrf session={session} />
        <label>
          Name, recorded as the actor of changes
          <input
            name="name"
            value={typed('name')}
            required
            maxlength={64}
            pattern="[A-Za-z0-9._@\-]+"
            autocomplete="off"
          />
        </label>
        <label>
          Role
          <select name="role">
            {ROLES.map(role => (
              <option value={role} selected={role === (typed('role') || 'reader')}>
                {`${role}: ${ROLE_TEXTS[role]}`}
              </option>
            ))}
          </select>
        </label>
        <label>
          Only keys that begin with (empty: all)
          <input
            name="prefix"
            value={typed('prefix')}
            maxlength={200}
            autocomplete="off"
            spellcheck={false}
          />
        </label>
        <label>
          Days until it expires (empty: never)
          <input name="days" value={typed('days')} type="number" min={1} max={3650} />
        </label>
        <div class="buttons">
          <button class="primary" type="submit">
            Create token
          </button>
        </div>
      </form>
    </Panel>
  )
}

function AuditTable({ entries }: { readonly entries: readonly AuditEntry[] }) {
  if (entries.length === 0) return <Empty>Nothing yet.</Empty>
  return (
    <Table label="Audit log" head={['When', 'Who', 'What', 'Result']}>
      {entries.map(({ at, who, what, result }) => (
        <tr>
          <td>
            <Time ms={at} text={time(at)} />
          </td>
          <td>{visible(who)}</td>
          <td class="wrap">{visible(what)}</td>
          <td class="wrap">{result === 'begun' ? 'started; outcome unknown' : visible(result)}</td>
        </tr>
      ))}
    </Table>
  )
}

export const createTokenAction = tokenAction('/settings/tokens', async (context, form) => {
  const { services, session } = context
  const refuse = (problem: string): Promise<Outcome> =>
    settingsOutcome(context, 400, { problem, draft: form })
  const name = (form.get('name') ?? '').trim()
  const role = ROLES.find(one => one === form.get('role'))
  const prefix = form.get('prefix') || undefined
  const days = (form.get('days') ?? '').trim()
  if (!TOKEN_NAME.test(name))
    return refuse('A name must have 1 to 64 characters from A–Z a–z 0–9 . _ @ -')
  if (role === undefined) return refuse('Choose a role.')
  if (prefix && !takesPrefix(role))
    return refuse(`A token with the role ${role} cannot be restricted: leave the prefix empty.`)
  if (!/^(?:[1-9]\d{0,3})?$/.test(days)) return refuse('The expiry must be a whole number of days.')
  const ttlMs = days === '' ? undefined : Number(days) * DAY_MS
  const store = services.clients.of(session.token).shardmasters.tokens
  const what = creationText({ name, role, prefix })
  const created = await services.audit.around(session.grant.name, what, () =>
    store.create({ name, role, prefix, ttlMs }),
  )
  return settingsOutcome(context, 200, { created: { name, ...created } })
})

export const revokeTokenAction = tokenAction('/settings/revoke', async (context, form) => {
  const { services, session } = context
  const name = form.get('name') ?? ''
  const store = services.clients.of(session.token).shardmasters.tokens
  const named = (await store.list({ timeoutMs: LIST_MS })).filter(token => token.name === name)
  const token = named.find(({ state }) => state === 'valid') ?? named[0]
  if (token === undefined)
    return settingsOutcome(context, 404, { problem: 'There is no token of that name.' })
  if (name === session.grant.name) {
    const problem = 'You are logged in with this token: revoke it from another session.'
    return settingsOutcome(context, 409, { problem })
  }
  if (!isConfirmed(form)) return revokeConfirmation(token, session)
  const { unconfirmed } = await services.audit.around(
    session.grant.name,
    revocationText(name),
    () => store.revoke(name),
  )
  if (unconfirmed.length === 0) return { type: 'go', to: '/settings' }
  const problem = `${name} is revoked, but these processes may accept it until they reach a shardmaster: ${unconfirmed.join(', ')}.`
  return settingsOutcome(context, 200, { problem })
})

function tokenAction(path: string, work: Action['run']): Action {
  const run: Action['run'] = (context, form) =>
    work(context, form).catch(error => {
      if (!(error instanceof ShardglassError)) throw error
      const problem = `The request failed: ${errorText(error)}`
      return settingsOutcome(context, error.status ?? 503, {
        problem,
        draft: form.has('role') ? form : undefined,
      })
    })
  return { path, role: 'admin', run }
}

function revokeConfirmation({ name, role, prefix }: ListedToken, session: Session): Outcome {
  const keys = prefix === undefined ? '' : `, for keys that begin with ${visible(prefix)}`
  const body = (
    <Confirmation
      title="Revoke this token?"
      action="/settings/revoke"
      fields={[['name', name]]}
      yes={`Revoke ${name}`}
      back="/settings"
      session={session}
    >
      <p>
        <b>{name}</b>
        {`, with the role ${role}${keys}. Every client that uses it will be rejected and will need a new token.`}
      </p>
    </Confirmation>
  )
  return { type: 'show', status: 200, section: 'settings', title: 'Revoke a token', body }
}

async function settingsOutcome(
  context: PageContext,
  status: number,
  more: Pick<SettingsProps, 'created' | 'problem' | 'draft'>,
): Promise<Outcome> {
  const body = <Settings model={await modelOf(context)} session={context.session} {...more} />
  return { type: 'show', status, section: 'settings', title: 'Settings', body }
}
