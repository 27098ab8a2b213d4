// An admin's forms for a keyspace: its creation, its settings and limits, and its credentials.

import type { Child } from 'hono/jsx'
import {
  limitText,
  requestLimitsOf,
  type SettingName,
} from '../../ops/cluster-state/tenant-settings.ts'
import { periodText } from '../../server/base/duration.ts'
import { TRAFFIC_LIMITS } from '../../server/base/tenant-limits.ts'
import { ACCESSES, type ListedToken } from '../../server/base/tokens.ts'
import type { Session } from '../auth/session.ts'
import { TENANT_PAGE, type TenantSettings } from '../model/tenant-reader.ts'
import { ClientLink } from './client-table.tsx'
import { bytes, time } from './format.ts'
import { visible } from './html.ts'
import { Csrf, Empty, Panel, Table, Time } from './layout.tsx'

/** `draft` is the form that was refused, to be corrected. */
export type FormProps = {
  readonly name: string
  readonly session: Session
  readonly draft: URLSearchParams | undefined
}

export const CREDENTIALS_PATH = `${TENANT_PAGE}/credentials`
export const SETTING_LABELS: Readonly<Record<SettingName, string>> = {
  quota: 'Quota',
  retention: 'Retention',
  maxTxnOps: 'Operations in a transaction',
  maxRequestBytes: 'Size of a request',
}
export const LIMIT_LABELS: Readonly<Record<(typeof TRAFFIC_LIMITS)[number], string>> = {
  callsPerSecond: 'Calls per second',
  bytesPerSecond: 'Bytes per second',
  connections: 'Connections',
  watchers: 'Watchers',
}

export function CreateForm({ session, draft }: FormProps) {
  return (
    <Panel title="Create a keyspace">
      <Form action={TENANT_PAGE} session={session} button="Create keyspace">
        <input type="hidden" name="creates" value="true" />
        <label>
          Name: a–z, 0–9 and -
          <input name="name" value={draft?.get('name') ?? ''} required maxlength={63} />
        </label>
        <Field name="quota" label="Quota (empty: 2 GiB)" draft={draft} />
      </Form>
    </Panel>
  )
}

/** An empty field changes nothing, so two admins do not undo each other's changes. */
export function SettingsForm({ name, session, draft, status, limits }: FormProps & TenantSettings) {
  const { txnOps, requestBytes } = requestLimitsOf(status)
  const retention = status?.retentionMs ? periodText(status.retentionMs) : 'never'
  const current = {
    quota: bytes(status?.quota),
    retention: status?.historyBytesMax === undefined ? retention : `${retention} or more`,
    maxTxnOps: String(txnOps),
    maxRequestBytes: bytes(requestBytes),
  }
  return (
    <Panel title="Settings and limits" note="an empty field stays as it is">
      <Form action={TENANT_PAGE} session={session} button="Change">
        <input type="hidden" name="name" value={name} />
        {(Object.keys(current) as SettingName[]).map(field => (
          <Field name={field} label={`${SETTING_LABELS[field]}: ${current[field]}`} draft={draft} />
        ))}
        <p class="dim">These hold at each front, and “none” removes one:</p>
        {TRAFFIC_LIMITS.map(field => (
          <Field
            name={field}
            label={`${LIMIT_LABELS[field]}: ${limitText(limits, field)}`}
            draft={draft}
          />
        ))}
      </Form>
    </Panel>
  )
}

export function CredentialsForm({
  name,
  session,
  draft,
  tokens,
}: FormProps & Pick<TenantSettings, 'tokens'>) {
  return (
    <Panel title="Credentials">
      <Tokens tokens={tokens} />
      <Form action={CREDENTIALS_PATH} session={session} button="Create a password">
        <input type="hidden" name="name" value={name} />
        <label>
          User
          <input name="user" value={draft?.get('user') ?? ''} required maxlength={64} />
        </label>
        <Field name="days" label="Days until it expires (empty: never)" draft={draft} />
        <p class="dim">
          To restrict it, give prefixes, one on each line. * stands for all keys. Without any it may
          do everything in this keyspace.
        </p>
        {ACCESSES.map(access => (
          <label>
            {`May ${access === 'readwrite' ? 'read and write' : `only ${access}`}`}
            <textarea name={access} rows={2} spellcheck={false}>
              {draft?.get(access) ?? ''}
            </textarea>
          </label>
        ))}
      </Form>
    </Panel>
  )
}

function Tokens({ tokens }: { readonly tokens: readonly ListedToken[] }) {
  if (tokens.length === 0) return <Empty>No token reaches this keyspace.</Empty>
  return (
    <Table label="Tokens" head={['Token', 'Keys', 'Expires', '']}>
      {tokens.map(({ name, permissions, expiresAt }) => (
        <tr>
          <th scope="row">
            <ClientLink name={name} />
          </th>
          <td>
            {permissions?.map(({ access, prefix }) => (
              <div>
                {access} <code>{`${visible(prefix)}…`}</code>
              </div>
            )) ?? 'all'}
          </td>
          <td>
            {expiresAt === undefined ? 'never' : <Time ms={expiresAt} text={time(expiresAt)} />}
          </td>
          <td>
            <a href={`/settings?search=${encodeURIComponent(name)}`}>Revoke…</a>
          </td>
        </tr>
      ))}
    </Table>
  )
}

function Form(props: {
  readonly action: string
  readonly session: Session
  readonly button: string
  readonly children?: Child
}) {
  return (
    <form class="stack" method="post" action={props.action} autocomplete="off">
      <Csrf session={props.session} />
      {props.children}
      <div class="buttons">
        <button class="primary" type="submit">
          {props.button}
        </button>
      </div>
    </form>
  )
}

function Field({
  name,
  label,
  draft,
}: Pick<FormProps, 'name' | 'draft'> & { readonly label: string }) {
  return (
    <label>
      {label}
      <input name={name} value={draft?.get(name) ?? ''} maxlength={32} spellcheck={false} />
    </label>
  )
}
