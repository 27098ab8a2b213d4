// `shardctl keyspace`: create, list, change, import and delete the keyspaces that etcd clients use.

import { type Command, Option } from 'commander'
import { periodText } from '../../../server/base/duration.ts'
import type { ListedKeyspace } from '../../../server/client/keyspaces/catalog.ts'
import { escaped } from '../../../server/process/log.ts'
import { LEAST_LIMITS } from '../../../server/shardkv/keyspaces/limits.ts'
import type { Status } from '../../../server/shardkv/keyspaces/results.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { bytesText } from '../../cluster-state/format.ts'
import { type SettingName, settingsOf, type Texts } from '../../cluster-state/tenant-settings.ts'
import { confirm, warn } from '../confirmation.ts'
import { optionsInContext } from '../context.ts'
import { withPermissions } from '../permissions.ts'
import { CODE, flagOf, type Run, type Session, say, show, UsageError } from '../session.ts'
import { catalogOf } from './catalog.ts'
import { type CredentialFlags, credentials } from './credentials.ts'
import type { ImportFlags } from './import.ts'

type SettingFlags = Texts<SettingName>

const HEAD = [
  'NAME',
  'SHARD',
  'GROUP',
  'KEYS',
  'SIZE',
  'QUOTA',
  'REVISION',
  'RETENTION',
  'TXN OPS',
  'REQUEST',
]

export function addKeyspaceCommands(program: Command, run: Run): void {
  const group = program
    .command('keyspace')
    .description('manage the keyspaces that etcd clients use')
  withSettings(group.command('create <name>'))
    .description('create a keyspace; safe to repeat')
    .action(run(create))
  group
    .command('list')
    .description('list the keyspaces; exits with 3 if one cannot be read')
    .action(run(list))
  withPermissions(group.command('credentials <name> [more...]'))
    .description('create a password or a certificate for these keyspaces; it is shown only once')
    .option('--user <name>', "the token's name (default: the first keyspace's)")
    .option('--cert-dir <dir>', 'write a client certificate and its key there, for no password')
    .option('--ttl <duration>', 'expire after this long, such as 90d')
    .option(
      '--front <url>',
      "the URL in the printed etcdctl command (default: the machines' fronts)",
    )
    .action(
      run((session, name: string, more: string[], flags: CredentialFlags) => {
        const { tlsCa } = optionsInContext(program)
        return credentials(session, catalogOf(session), [name, ...more], { ...flags, tlsCa })
      }),
    )
  withSettings(group.command('set <name>'))
    .description("change a keyspace's quota, retention or limits")
    .action(run(set))
  withEtcdctlSwitches(group.command('import <name>'))
    .description(
      'copy a running etcd, or its snapshot, into an empty keyspace. If interrupted, run it again',
    )
    .option(
      '--from <source>',
      "etcd's client URLs (or ETCDCTL_ENDPOINTS), a snapshot, or a member's db",
    )
    .option(
      '--prefix <prefix>',
      'copy only the keys that begin so, and wait only for their clients',
    )
    .option('--replace', "delete the keyspace's keys for those of the file; its credentials stay")
    .option('--cacert <path>', "etcd's CA (or ETCDCTL_CACERT)")
    .option('--cert <path>', 'client certificate for etcd (or ETCDCTL_CERT)')
    .option('--key <path>', 'its key (or ETCDCTL_KEY)')
    .option(
      '--insecure-skip-tls-verify',
      "do not check etcd's certificate (or ETCDCTL_INSECURE_SKIP_TLS_VERIFY)",
    )
    .option('--user <name>', "etcd's user, or NAME:PASSWORD (or ETCDCTL_USER)")
    .option('--password <text>', 'its password (or ETCDCTL_PASSWORD)')
    .option(
      '--command-timeout <duration>',
      'a longer --timeout for etcd (or ETCDCTL_COMMAND_TIMEOUT)',
    )
    .option('--dial-timeout <duration>', 'the same (or ETCDCTL_DIAL_TIMEOUT)')
    .option('--idle-for <duration>', 'how long etcd must get no write or renewal', '15s')
    .option(
      '--lease-wait <duration>',
      'a lease with keys must get no renewal for half its TTL, at most this long (default: 5min, or 0 with --idle-for 0)',
    )
    .action(
      run(async (session, name: string, flags: ImportFlags) =>
        (await import('./import.ts')).importEtcd(session, name, flags),
      ),
    )
  group
    .command('delete <name>')
    .description('delete a keyspace with all its keys, and revoke its tokens')
    .option('--yes', 'do not ask for confirmation')
    .action(run(remove))
}

/** Scripts give etcdctl's switches a value, which commander's take only as flags of their own. */
function withEtcdctlSwitches(command: Command): Command {
  for (const value of [true, false])
    for (const [flag, implied] of [
      ['insecure-skip-tls-verify', { insecureSkipTlsVerify: value }],
      ['insecure-transport', { insecureTransport: value }],
    ] as const)
      command.addOption(new Option(`--${flag}=${value}`).implies(implied).hideHelp())
  return command
}

function withSettings(command: Command): Command {
  return command
    .option('--quota <size>', 'the most data, with history (at first: 2GB)')
    .option(
      '--retention <duration>',
      'compact older history, or never (at first: 1h, and more up to a tenth of the quota)',
    )
    .option('--max-txn-ops <count>', 'operations in a transaction, up to 1024 (at first: 128)')
    .option('--max-request-bytes <size>', 'the size of a request, up to 4MiB (at first: 1.5MiB)')
}

async function create(session: Session, name: string, flags: SettingFlags): Promise<number> {
  const { keyspace, isNew } = await catalogOf(session).create(name, settingsOf(flags, flagOf))
  const next = `shardctl keyspace credentials ${name} gives access`
  const title = isNew ? `created ${name}; ${next}` : `${name} exists already`
  show(session, { ...jsonOf(keyspace), isNew }, `${title}\n${tableOf([keyspace])}`)
  return CODE.ok
}

async function set(session: Session, name: string, flags: SettingFlags): Promise<number> {
  if (Object.keys(flags).length === 0)
    throw new UsageError('give --quota, --retention, --max-txn-ops or --max-request-bytes')
  const keyspace = await catalogOf(session).configure(name, settingsOf(flags, flagOf))
  const { status } = keyspace
  if (status !== null && status.bytes >= status.quota)
    warn(session, `${name} is over its quota, and refuses puts until it shrinks`)
  show(session, jsonOf(keyspace), tableOf([keyspace]))
  return CODE.ok
}

async function list(session: Session): Promise<number> {
  const { keyspaces, problem } = await catalogOf(session).list()
  show(session, { keyspaces: keyspaces.map(jsonOf), problem }, tableOf(keyspaces))
  const notes = keyspaces.flatMap(one =>
    one.problem === null ? [] : `${one.name}: ${one.problem}`,
  )
  if (problem !== null) notes.push(`keyspaces without a token may be missing: ${problem}`)
  if (!session.isJson) for (const note of notes) say(escaped(note))
  return notes.length === 0 ? CODE.ok : CODE.unavailable
}

async function remove(
  session: Session,
  name: string,
  flags: { readonly yes?: boolean },
): Promise<number> {
  const catalog = catalogOf(session)
  const keyspace = await catalog.resolve(name)
  const tokens = (await catalog.tokensOf(keyspace)).map(token => {
    const others = (token.keyspaces ?? []).flatMap(one => (one.name === name ? [] : one.name))
    return others.length === 0 ? token.name : `${token.name} (also for ${others.join(', ')})`
  })
  const revokes = tokens.length === 0 ? '' : `, and revokes the tokens ${tokens.join(', ')}`
  if (flags.yes !== true) warn(session, `this deletes all keys of ${name}${revokes}`)
  await confirm(name, flags)
  const { revoked, unconfirmed } = await catalog.delete(keyspace, () => {
    session.hasChanged = true
  })
  const lines = [
    `deleted ${name}${revoked.length === 0 ? '' : `, and revoked ${revoked.join(', ')}`}`,
  ]
  if (unconfirmed.length > 0) {
    lines.push('these may accept the tokens until they reach a shardmaster:')
    lines.push(...unconfirmed.map(process => `  ${escaped(process)}`))
  }
  show(session, { ...keyspace, revoked, unconfirmed }, lines.join('\n'))
  return unconfirmed.length === 0 ? CODE.ok : CODE.unavailable
}

function jsonOf({ status, ...place }: ListedKeyspace): object {
  if (status === null) return place
  const {
    keys,
    leases,
    bytes,
    quota,
    revision,
    retentionMs,
    loading,
    limits = LEAST_LIMITS,
  } = status
  return {
    ...place,
    keys,
    leases,
    bytes,
    quota,
    revision,
    retentionMs,
    historyBytesMax: status.historyBytesMax,
    maxTxnOps: limits.txnOps,
    maxRequestBytes: limits.requestBytes,
    ...(loading && { loading }),
  }
}

function retentionText({ retentionMs, historyBytesMax }: Status): string {
  if (retentionMs === 0) return 'until compacted'
  const longer = historyBytesMax === undefined ? '' : ` or ${bytesText(historyBytesMax)}`
  return periodText(retentionMs) + longer
}

function tableOf(keyspaces: readonly ListedKeyspace[]): string {
  const rows = keyspaces.map(({ name, shard, gid, status }) => {
    const place = [name, String(shard), String(gid)]
    if (status === null) return HEAD.map((_, at) => place[at] ?? '?')
    const { keys, bytes, quota, revision, limits = LEAST_LIMITS } = status
    const state = status.loading ?? String(revision)
    const settings = [retentionText(status), String(limits.txnOps), bytesText(limits.requestBytes)]
    return [...place, String(keys), bytesText(bytes), bytesText(quota), state, ...settings]
  })
  return columns([HEAD, ...rows])
}
