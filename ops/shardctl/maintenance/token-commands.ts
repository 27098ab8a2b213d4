// `shardctl token`: create, list and revoke the cluster's tokens.

import { type Command, Option } from 'commander'
import { SECOND } from '../../../server/base/duration.ts'
import { ROLES, type Role } from '../../../server/base/tokens.ts'
import type { ListedToken } from '../../../server/client/shardmaster/token-calls.ts'
import { escaped } from '../../../server/process/log.ts'
import { requireWholeOutput } from '../../../server/process/standard-output.ts'
import { memoryText } from '../../cluster-state/client-text.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { warn } from '../confirmation.ts'
import { usageIn } from '../observe/clients.ts'
import { type PermissionFlags, permissionsOf, withPermissions } from '../permissions.ts'
import { CODE, microsOf, type Run, type Session, say, show, UsageError } from '../session.ts'

type CreateFlags = PermissionFlags & {
  readonly role?: Role
  readonly prefix?: string
  readonly ttl?: string
}

export function addTokenCommands(program: Command, run: Run): void {
  const group = program.command('token').description('create, list and revoke tokens')
  withPermissions(group.command('create <name>'), ['read', 'readwrite'])
    .description('create a token and print its secret; it is shown only once')
    .addOption(
      new Option(
        '--role <role>',
        'monitor sees no keys; backup can only make backups (default: reader, or writer with --readwrite)',
      ).choices(ROLES),
    )
    .option('--prefix <prefix>', 'restrict it to keys with this prefix')
    .option('--ttl <duration>', 'expire after this long, such as 90d')
    .action(run(create))
  group
    .command('list')
    .description('list valid tokens, including those from tokens files')
    .option('--all', 'include revoked and expired tokens')
    .action(run(list))
  group
    .command('revoke <name>')
    .description('revoke a token everywhere; exits with 3 if a process has not confirmed')
    .option('--force', 'even if it is the last admin token')
    .action(run(revoke))
}

async function create(session: Session, name: string, flags: CreateFlags): Promise<number> {
  const { role = flags.readwrite ? 'writer' : 'reader', prefix, ttl } = flags
  const permissions = permissionsOf(session, flags)
  if (prefix === '') throw new UsageError('--prefix is empty: leave it out to allow all keys')
  if (prefix?.endsWith('*')) warn(session, 'a prefix is no pattern: these keys must contain the *')
  const micros = ttl === undefined ? null : microsOf(ttl, SECOND, '--ttl must be seconds')
  const ttlMs = micros === null ? undefined : Math.round(micros / 1e3)
  const created = await session.shardmasters.tokens.create({
    name,
    role,
    prefix,
    permissions,
    ttlMs,
  })
  requireWholeOutput() // the token is shown only once
  show(session, created, created.token)
  if (created.unconfirmed.length > 0 && !session.isJson) {
    say(`not yet accepted by: ${escaped(created.unconfirmed.join(', '))}`)
  }
  return CODE.ok
}

async function list(session: Session, flags: { readonly all?: boolean }): Promise<number> {
  const all = await session.shardmasters.tokens.list()
  const usage = await usageIn(session)
  const tokens = all
    .filter(({ state }) => flags.all === true || state === 'valid')
    .map(token => ({ ...token, lastUsedAt: usage.lastUsedAt.get(token.name) ?? null }))
  const head = ['NAME', 'ROLE', 'PREFIX', 'STATE', 'EXPIRES', 'SOURCE', 'LAST USED']
  const known = { since: usage.since, missing: usage.missing }
  show(session, { tokens, usage: known }, columns([head, ...tokens.map(rowOf)]))
  if (!session.isJson) say(memoryText(usage, Date.now()))
  return CODE.ok
}

function roleText({ role, keyspaces }: ListedToken): string {
  return keyspaces === undefined ? role : `${role}:${keyspaces.map(({ name }) => name).join()}`
}

function prefixText({ prefix = '-', permissions }: ListedToken): string {
  return permissions?.map(one => `${one.access}:${one.prefix}`).join() ?? prefix
}

function rowOf(token: ListedToken & { readonly lastUsedAt: number | null }): string[] {
  const { name, state, expiresAt, created, revoked, lastUsedAt } = token
  const time = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`
  return [
    ...[name, roleText(token), escaped(prefixText(token))],
    revoked ? `revoked ${time(revoked.at)} by ${revoked.by}` : state,
    expiresAt === undefined ? 'never' : time(expiresAt),
    created ? `created ${time(created.at)} by ${created.by}` : 'tokens file',
    lastUsedAt === null ? 'not seen' : time(lastUsedAt),
  ]
}

async function revoke(
  session: Session,
  name: string,
  { force = false }: { readonly force?: boolean },
): Promise<number> {
  const delivery = await session.shardmasters.tokens.revoke(name, { force })
  const { confirmed, unconfirmed } = delivery
  const lines = [`revoked ${name}: refused by ${confirmed.length} processes`]
  if (unconfirmed.length > 0) {
    lines.push('these may accept it until they reach a shardmaster; repeat the command to check:')
    lines.push(...unconfirmed.map(process => `  ${escaped(process)}`))
  }
  show(session, delivery, lines.join('\n'))
  return unconfirmed.length === 0 ? CODE.ok : CODE.unavailable
}
