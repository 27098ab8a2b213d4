// The Settings page: tokens, backup jobs, the support report, and the audit log of changes.

import { scheduleStatus } from '../../ops/cluster-state/backup-schedule.ts'
import { memoryText } from '../../ops/cluster-state/client-text.ts'
import { type LastBackup, lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import {
  ROLES,
  type Role,
  TOKEN_NAME,
  TOKEN_PREFIX_LENGTH_MAX,
  takesPrefix,
} from '../../server/base/tokens.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { Delivery, ListedToken } from '../../server/client/shardmaster/token-calls.ts'
import type { Session } from '../auth/session.ts'
import { clientsOf, usageOf } from '../model/client-reader.ts'
import { hasHeardShardmaster } from '../model/node-status.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { creationText, revocationText } from '../recorder/token-changes.ts'
import { type AuditLog, AuditLogPanel, auditLogOf, ENTRIES_SHOWN } from '../views/audit-log.tsx'
import { BackupPanel } from '../views/backup-panel.tsx'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { visible } from '../views/html.ts'
import { Csrf, Notice, Panel } from '../views/layout.tsx'
import { ReportPanel } from '../views/report-panel.tsx'
import { TokenPanel, type TokensModel } from '../views/token-table.tsx'

type SettingsModel = TokensModel & {
  readonly audit: AuditLog
  readonly lastBackup: LastBackup | null
  readonly isBackupUnknown: boolean
}

const DAY_MS = 86_400_000
const LIST_MS = 2_000
/** The most refused clients, among which are those that still call with an expired token. */
const REFUSED_READ = 100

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
  json: model => ({ ...model, audit: model.audit.entries.slice(0, ENTRIES_SHOWN) }),
  view: (model, context) => <Settings model={model} context={context} />,
})

async function modelOf({ services, session, query }: PageContext): Promise<SettingsModel> {
  const [view] = await Promise.all([services.reader.current(), services.actCollector.collect()])
  const store = services.clients.of(session.token).shardmasters.tokens
  const tokens = await store.list({ timeoutMs: LIST_MS }).catch(error => {
    if (!(error instanceof ShardglassError)) throw error
    return errorText(error)
  })
  const access = { ...services, view, token: session.token }
  const [usage, refused] = await Promise.all([
    usageOf(access),
    clientsOf(access, { sort: 'refused', limit: REFUSED_READ }),
  ])
  const refusals = new Map(refused.clients.map(({ name, lastRefusal }) => [name, lastRefusal]))
  const search = query.get('search')?.trim() ?? ''
  const at = services.nowMs()
  const found = latestByName(typeof tokens === 'string' ? [] : tokens)
    .filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()))
    .map(token => ({ ...token, lastUsedAt: usage.lastUsedAt.get(token.name) ?? null }))
  return {
    at,
    tokens: found.filter(({ state }) => state === 'valid'),
    expiredTokens: found
      .filter(({ state }) => state === 'expired')
      .map(token => ({ ...token, refusedAt: refusals.get(token.name)?.at })),
    search,
    hasUsage: usage.since !== null,
    usageNote: memoryText(usage, at),
    tokensError: typeof tokens === 'string' ? tokens : null,
    audit: auditLogOf(services.audit, query, at),
    lastBackup: lastBackupOf(view.nodes),
    isBackupUnknown: !hasHeardShardmaster(view.nodes),
  }
}

/** The valid tokens, and for each other name its last token. Nodes know a token's uses by its name. */
function latestByName(tokens: readonly ListedToken[]): readonly ListedToken[] {
  return [...Map.groupBy(tokens, ({ name }) => name).values()].flatMap(named => {
    const valid = named.filter(({ state }) => state === 'valid')
    const byAge = named.toSorted((one, other) => (one.created?.at ?? 0) - (other.created?.at ?? 0))
    return valid.length > 0 ? valid : byAge.slice(-1)
  })
}

type CreatedToken = Delivery & { readonly name: string; readonly token: string }
type SettingsProps = {
  readonly model: SettingsModel
  readonly context: PageContext
  readonly created?: CreatedToken
  readonly problem?: string
  /** The rejected form for a new token, to be corrected. */
  readonly draft?: URLSearchParams | undefined
}

function Settings({ model, context, created, problem, draft }: SettingsProps) {
  const { session, query } = context
  return (
    <>
      <h1>Settings</h1>
      {problem === undefined ? null : <Notice level="error">{visible(problem)}</Notice>}
      {created === undefined ? null : <NewToken {...created} />}
      <div class="halves token-panels">
        <TokenPanel model={model} session={session} query={query} />
        <CreateToken session={session} draft={draft} />
      </div>
      <div class="halves">
        <BackupPanel
          last={model.lastBackup}
          schedule={scheduleStatus(context.services.reader.fleet.view)}
          isUnknown={model.isBackupUnknown}
          nowMs={model.at}
          session={session}
        />
        <ReportPanel session={session} />
      </div>
      <AuditLogPanel log={model.audit} query={query} zone={context.zone} />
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

function CreateToken({
  session,
  draft,
}: Pick<SettingsProps, 'draft'> & { readonly session: Session }) {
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
          Only keys that begin with (for a reader or writer; empty: all)
          <input
            name="prefix"
            value={typed('prefix')}
            maxlength={TOKEN_PREFIX_LENGTH_MAX}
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
  const [token] = latestByName(named)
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

function revokeConfirmation({ name, role, prefix, state }: ListedToken, session: Session): Outcome {
  const keys = prefix === undefined ? '' : `, for keys that begin with ${visible(prefix)}`
  const effect =
    state === 'expired'
      ? 'It has expired, so its clients are rejected already. Revoking takes it off the list.'
      : 'Every client that uses it will be rejected and will need a new token.'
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
        {`, with the role ${role}${keys}. ${effect}`}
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
  const body = <Settings model={await modelOf(context)} context={context} {...more} />
  return { type: 'show', status, section: 'settings', title: 'Settings', body }
}
