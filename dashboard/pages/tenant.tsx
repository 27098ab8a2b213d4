// The keyspaces as tenants: their calls, and for an admin their creation. With `?name=NAME`, one
// keyspace with its history, settings, limits and credentials.

import type { Client, ClientList } from '../../ops/cluster-state/clients.ts'
import { limitsOf, settingsOf } from '../../ops/cluster-state/tenant-settings.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import {
  ACCESSES,
  ALL_KEYS,
  KEYSPACE_NAME,
  type Permission,
  TOKEN_NAME,
} from '../../server/base/tokens.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import { hasRole } from '../auth/gate.ts'
import { findingsOn } from '../model/client-findings.ts'
import { type ClientTotals, totalsOf } from '../model/client-totals.ts'
import { sentence } from '../model/key-client.ts'
import { keyspaceUrl } from '../model/keyspace-form.ts'
import {
  historyIn,
  readSettings,
  readTenants,
  readTraffic,
  TENANT_PAGE,
  type TenantSettings,
  type TenantTraffic,
  tenantUrl,
} from '../model/tenant-reader.ts'
import { RECORDED_RANGE, rangeOf } from '../model/time-range.ts'
import { type Action, errorText, Missing, type Outcome, type PageContext, page } from '../page.ts'
import { recordedMsOf } from '../recorder/client-history.ts'
import { creationText } from '../recorder/token-changes.ts'
import { ClientFindings } from '../views/client-findings.tsx'
import { ClientTotalsPanel } from '../views/client-totals.tsx'
import { visible } from '../views/html.ts'
import { Notice, Panel } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'
import {
  CREDENTIALS_PATH,
  CreateForm,
  CredentialsForm,
  LIMIT_LABELS,
  SETTING_LABELS,
  SettingsForm,
} from '../views/tenant-forms.tsx'
import {
  MethodTable,
  TenantCharts,
  type TenantHistory,
  TenantTable,
} from '../views/tenant-traffic.tsx'
import { catalogOf } from './keyspace.tsx'

type Tenant = Omit<TenantTraffic, 'missing'> & {
  readonly findings: readonly Finding[]
  readonly history: TenantHistory
  /** Null unless the viewer is an admin. A text says why they cannot be read. */
  readonly settings: TenantSettings | string | null
}

/** `name` is '' for the list, which has `totals` in place of `tenant`. */
type Model = {
  readonly name: string
  readonly missing: ClientList['missing']
  readonly tenants: readonly Client[]
  readonly totals: ClientTotals | null
  readonly tenant: Tenant | null
}

/** What a form has led to. */
type Result = {
  readonly problem?: string
  readonly draft?: URLSearchParams
  readonly login?: { readonly user: string; readonly password: string }
}

const DAY_MS = 86_400_000
const RECENT = 'last 10 s, at all fronts'

export const tenantPage = page<Model>({
  path: TENANT_PAGE,
  role: 'monitor',
  section: 'clients',
  title: titleOf,
  range: () => RECORDED_RANGE,
  load: context => load(context, context.query.get('name') ?? ''),
  view: (model, context) => <Tenants model={model} context={context} />,
})

export const configureTenantAction = tenantAction(TENANT_PAGE, async (context, name, form) => {
  const { services, session } = context
  const typed = (labels: object): Record<string, string | undefined> =>
    Object.fromEntries(Object.keys(labels).map(one => [one, form.get(one)?.trim() || undefined]))
  const texts = typed(SETTING_LABELS)
  const settings = settingsOf(texts, field => SETTING_LABELS[field])
  const limits = limitsOf(typed(LIMIT_LABELS), field =>
    field === 'quota' ? '' : LIMIT_LABELS[field],
  )
  const catalog = await catalogOf(context)
  const audited = (what: string, work: () => Promise<unknown>): Promise<unknown> =>
    services.audit.around(session.grant.name, `${what} the keyspace ${name}`, work)
  if (form.has('creates')) await audited('create', () => catalog.create(name, settings))
  else if (Object.values(texts).some(Boolean))
    await audited('change the settings of', () => catalog.configure(name, settings))
  if (Object.keys(limits).length > 0) {
    await catalog.resolve(name)
    const { tokens } = services.clients.of(session.token).shardmasters
    await audited('change the limits of', () => tokens.limit({ kind: 'keyspace', name, ...limits }))
  }
  return { type: 'go', to: tenantUrl(name) }
})

export const credentialsAction = tenantAction(CREDENTIALS_PATH, async (context, name, form) => {
  const { services, session } = context
  const user = (form.get('user') ?? '').trim()
  const days = (form.get('days') ?? '').trim()
  if (!TOKEN_NAME.test(user))
    throw new RangeError('a user must have 1 to 64 characters from A–Z a–z 0–9 . _ @ -')
  if (!/^(?:[1-9]\d{0,3})?$/.test(days))
    throw new RangeError('the expiry must be a whole number of days')
  const password = newToken()
  const token = {
    name: user,
    keyspaces: [await (await catalogOf(context)).find(name)],
    permissions: permissionsIn(form),
  }
  const ttlMs = days === '' ? undefined : Number(days) * DAY_MS
  const { tokens } = services.clients.of(session.token).shardmasters
  await services.audit.around(
    session.grant.name,
    creationText({ ...token, role: 'keyspace' }),
    () => tokens.createForKeyspaces({ ...token, hash: hashToken(password), ttlMs }),
  )
  return shown(context, name, 200, { login: { user, password } })
})

/** Undefined if no field restricts the token. */
function permissionsIn(form: URLSearchParams): readonly Permission[] | undefined {
  if (ACCESSES.every(access => !form.get(access))) return undefined
  const permissions = ACCESSES.toReversed().flatMap(access =>
    (form.get(access) ?? '')
      .split('\n')
      .map(line => line.trim())
      .filter(Boolean)
      .map(line => ({ access, prefix: line === ALL_KEYS ? '' : line })),
  )
  if (permissions.length === 0)
    throw new RangeError('a field has only spaces: give a prefix, or empty it to allow all keys')
  if (permissions.some(({ prefix }) => prefix.endsWith('*')))
    throw new RangeError('a prefix is no pattern: leave out the * at its end')
  return permissions
}

function tenantAction(
  path: string,
  work: (context: PageContext, name: string, form: URLSearchParams) => Promise<Outcome>,
): Action {
  const run: Action['run'] = async (context, form) => {
    const name = (form.get('name') ?? '').trim()
    try {
      return await work(context, name, form)
    } catch (error) {
      const isOfCluster = error instanceof ShardglassError
      if (!isOfCluster && !(error instanceof RangeError)) throw error
      const problem = sentence(isOfCluster ? errorText(error) : `${error.message}.`)
      const status = isOfCluster ? (error.status ?? 503) : 400
      return shown(context, form.has('creates') ? '' : name, status, { problem, draft: form })
    }
  }
  return { path, role: 'admin', run }
}

async function shown(
  context: PageContext,
  name: string,
  status: number,
  result: Result,
): Promise<Outcome> {
  const loaded = await load(context, name)
  const model = loaded instanceof Missing ? await loadList(context) : loaded
  const body = <Tenants model={model} context={context} {...result} />
  return { type: 'show', status, section: 'clients', title: titleOf(model), body }
}

async function loadList({ services, session, query }: PageContext): Promise<Model> {
  const access = { ...services, view: await services.reader.current(), token: session.token }
  const [{ clients: tenants, missing }, totals] = await Promise.all([
    readTenants(access),
    totalsOf('keyspaces', query, { recorder: services.recorder, now: services.nowMs() }),
  ])
  return { name: '', missing, tenants, totals, tenant: null }
}

async function load(context: PageContext, name: string): Promise<Model | Missing> {
  if (name === '') return loadList(context)
  const { services, session, query } = context
  const access = { ...services, view: await services.reader.current(), token: session.token }
  if (!KEYSPACE_NAME.test(name)) return new Missing(404, 'There is no keyspace of this name.')
  const range = rangeOf(query, services.nowMs())
  const [{ missing, ...traffic }, findings, samples, settings] = await Promise.all([
    readTraffic(access, name),
    findingsOn(tenantUrl(name), services),
    services.recorder.samples(range.from, range.to),
    hasRole(session, 'admin') ? settingsFor(context, name) : null,
  ])
  const recordedMs = recordedMsOf(samples.samples, 'clients')
  const history = { range, stepMs: samples.stepMs, recordedMs, ...historyIn(samples, name) }
  const tenant = { ...traffic, findings, history, settings }
  return { name, missing, tenants: [], totals: null, tenant }
}

async function settingsFor(context: PageContext, name: string): Promise<TenantSettings | string> {
  const { shardmasters } = context.services.clients.of(context.session.token)
  try {
    return await readSettings(await catalogOf(context), shardmasters, name)
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return sentence(errorText(error))
  }
}

function titleOf({ name }: Model): string {
  return name === '' ? 'Keyspaces' : `Keyspace ${name}`
}

function Tenants(props: { readonly model: Model; readonly context: PageContext } & Result) {
  const { model, problem, draft, login } = props
  const { name, missing, tenants, totals, tenant } = model
  const { session, services, query } = props.context
  const form = { name, session, draft }
  return (
    <>
      <div class="title-row">
        <h1>{titleOf(model)}</h1>
        {tenant && (
          <Offer>
            <a href={keyspaceUrl(name)}>Its keys →</a>
          </Offer>
        )}
      </div>
      {problem !== undefined && <Notice level="error">{visible(problem)}</Notice>}
      {login !== undefined && (
        <Notice level="ok">
          <p>{`The password of ${login.user} is shown only once. etcdctl takes it like this:`}</p>
          <pre tabindex={0}>{`--user ${login.user}:${login.password}`}</pre>
        </Notice>
      )}
      <ClientFindings
        findings={tenant?.findings ?? []}
        missing={missing}
        names={services.reader.names}
      />
      {tenant === null ? (
        <>
          <Panel title="Calls" note={RECENT}>
            <TenantTable tenants={tenants} />
          </Panel>
          {totals !== null && (tenants.length > 0 || totals.count > 0) && (
            <ClientTotalsPanel
              totals={totals}
              listing={{ path: TENANT_PAGE, query }}
              subject="Keyspace"
            />
          )}
          <Offer>
            <CreateForm {...form} />
          </Offer>
        </>
      ) : (
        <>
          {typeof tenant.settings === 'string' && (
            <Notice level="error">{visible(tenant.settings)}</Notice>
          )}
          <Panel title="Calls" note={RECENT}>
            {tenant.total && <TenantTable tenants={[tenant.total]} />}
            <MethodTable methods={tenant.methods} />
          </Panel>
          <TenantCharts {...tenant.history} />
          {tenant.settings !== null && typeof tenant.settings !== 'string' && (
            <div class="halves">
              <SettingsForm {...form} {...tenant.settings} />
              <CredentialsForm {...form} tokens={tenant.settings.tokens} />
            </div>
          )}
        </>
      )}
    </>
  )
}
