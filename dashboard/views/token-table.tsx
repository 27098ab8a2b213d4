// The list of tokens on the Settings page: what each reaches, until when, and its last use.

import type { ListedToken } from '../../server/client/shardmaster/token-calls.ts'
import type { Session } from '../auth/session.ts'
import { ClientLink, LastUsed } from './client-table.tsx'
import { ago, time } from './format.ts'
import { visible } from './html.ts'
import { Csrf, Empty, Notice, Panel, Table, Time } from './layout.tsx'
import { Paged } from './paged.tsx'
import { timed } from './times.tsx'

type UsedToken = ListedToken & {
  /** When a node last accepted it. */
  readonly lastUsedAt: number | null
  /** The last refused call with an expired token. */
  readonly refusedAt?: number | undefined
}

export type TokensModel = {
  readonly at: number
  /** The valid tokens whose name contains `search`. */
  readonly tokens: readonly UsedToken[]
  /** Likewise the expired ones, unless a later token has taken the name. */
  readonly expiredTokens: readonly UsedToken[]
  readonly search: string
  /** Whether any node has reported the uses of tokens. */
  readonly hasUsage: boolean
  /** Which uses of a token the nodes may have missed. */
  readonly usageNote: string
  /** Why the tokens cannot be listed. */
  readonly tokensError: string | null
}

type Props = { readonly model: TokensModel; readonly session: Session }
type PanelProps = Props & { readonly query: URLSearchParams }

const TOKENS_SHOWN = 50

/** Role → the keys that it reaches, unless the token is restricted. */
const KEYS_OF_ROLE: Readonly<Record<ListedToken['role'], string>> = {
  monitor: 'none',
  reader: 'all native',
  writer: 'all native',
  backup: 'all, as a backup',
  admin: 'all',
  keyspace: 'all',
}

export function TokenPanel({ model, session, query }: PanelProps) {
  const { tokensError } = model
  return (
    <Panel title="Tokens" class="tokens" note="changes apply to the whole cluster">
      {tokensError === null ? (
        <Tokens model={model} session={session} query={query} />
      ) : (
        <Notice level="error">{visible(`The tokens cannot be listed: ${tokensError}`)}</Notice>
      )}
    </Panel>
  )
}

function Tokens({ model, session, query }: PanelProps) {
  const { search, usageNote } = model
  const all = [...model.tokens, ...model.expiredTokens].sort((one, other) =>
    one.name < other.name ? -1 : 1,
  )
  const table = (rows: readonly UsedToken[]) => (
    <Table label="Tokens" head={['Name', 'Role', 'Keys', 'Expires', 'Last used', '']}>
      {rows.map(token => (
        <TokenRow token={token} model={model} session={session} />
      ))}
    </Table>
  )
  const address = { path: '/settings', query }
  return (
    <>
      {(search !== '' || all.length > TOKENS_SHOWN) && <TokenSearch search={search} />}
      {all.length === 0 ? (
        <Empty>No token has this in its name.</Empty>
      ) : (
        <Paged name="tokens" rows={all} size={TOKENS_SHOWN} address={address} view={table} />
      )}
      <p class="dim">{timed(usageNote)}</p>
    </>
  )
}

function TokenSearch({ search }: Pick<TokensModel, 'search'>) {
  return (
    <form class="row" method="get" action="/settings">
      <label>
        Name contains
        <input name="search" type="search" value={search} maxlength={64} spellcheck={false} />
      </label>
      <button type="submit">Search</button>
    </form>
  )
}

function TokenRow({ token, model, session }: Props & { readonly token: UsedToken }) {
  const { name, role, state, expiresAt, lastUsedAt, refusedAt } = token
  return (
    <tr>
      <th scope="row">
        <ClientLink name={name} />
      </th>
      <td>{role}</td>
      <td class="reach">
        <Reach {...token} />
      </td>
      <td>
        {state === 'expired' && <b class="warn">expired </b>}
        {expiresAt === undefined ? 'never' : <Time ms={expiresAt} text={time(expiresAt)} />}
      </td>
      <td>
        {model.hasUsage ? (
          <LastUsed at={lastUsedAt} nowMs={model.at} />
        ) : (
          <span class="dim">unknown</span>
        )}
        {refusedAt !== undefined && (
          <div class="warn">
            refused <Time ms={refusedAt} text={ago(refusedAt, model.at)} />
          </div>
        )}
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
  )
}

function Reach({ role, prefix, keyspaces, permissions }: ListedToken) {
  const keys = (start: string) => (start === '' ? 'all' : <code>{`${visible(start)}…`}</code>)
  return (
    <>
      {permissions === undefined && <div>{prefix ? keys(prefix) : KEYS_OF_ROLE[role]}</div>}
      {permissions?.map(one => (
        <div>
          {one.access} {keys(one.prefix)}
        </div>
      ))}
      {keyspaces && <div>{`in ${keyspaces.map(({ name }) => name).join(', ')}`}</div>}
    </>
  )
}
