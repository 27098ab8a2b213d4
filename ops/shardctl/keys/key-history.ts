// `shardctl key-history`: who wrote or deleted a key, and when.

import type { Command } from 'commander'
import { DEFAULT_KEYSPACE } from '../../../server/base/keyspace-rows.ts'
import { KEY_HISTORY_LIMIT, KEY_HISTORY_LIMIT_MAX } from '../../../server/base/limits.ts'
import { nodesOf, ShardglassError } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { revisionsOf } from '../../cluster-state/keyspace-keys.ts'
import { catalogOf, clientOf } from '../keyspaces/catalog.ts'
import { configOrNull } from '../observe/top.ts'
import { CODE, type Run, type Session, show, UsageError, wholeNumber } from '../session.ts'

type Flags = { readonly limit: string; readonly before?: string; readonly keyspace?: string }

/** The most keyspaces that a hint names. */
const HINTED_MAX = 5
const HEAD = ['TIME (UTC)', 'OPERATION', 'TOKEN']

export function addKeyHistoryCommand(program: Command, run: Run): void {
  program
    .command('key-history <key>')
    .description('show who wrote or deleted a key, and when')
    .option(
      '--limit <n>',
      `writes to show, up to ${KEY_HISTORY_LIMIT_MAX}`,
      String(KEY_HISTORY_LIMIT),
    )
    .option('--before <version>', "only writes below this version of the key's shard")
    .option('--keyspace <name>', "the key's keyspace; needs the role admin")
    .action(run(keyHistory))
}

async function keyHistory(session: Session, name: string, flags: Flags): Promise<number> {
  const { limit, before = null } = flags
  if (wholeNumber(limit, '--limit', 1) > KEY_HISTORY_LIMIT_MAX) {
    throw new UsageError(`--limit must be at most ${KEY_HISTORY_LIMIT_MAX}`)
  }
  if (before !== null) wholeNumber(before, '--before', 1)
  const config = session.isKnown.shardmasters ? await configOrNull(session) : null
  const urls = config === null ? session.knownNodes : nodesOf(config)
  if (urls.length === 0) throw new Error('no group has joined')
  // Loaded on demand: other commands should not wait for zod.
  const view = await import('../../cluster-state/key-history.ts')
  const call = { token: session.token, timeoutMs: session.timeoutMs / 2 }
  const named =
    flags.keyspace === undefined ? null : await catalogOf(session).resolve(flags.keyspace)
  const client = named && clientOf(session, named)
  const key = client === null ? name : Buffer.from(name).toString('latin1')
  const keyspace = client && String(client.id)
  const found = await view.readKeyHistory(urls, { key, keyspace, limit, before }, call)
  if ('problem' in found) throw new ShardglassError({ ...found.problem, outcome: 'not_applied' })
  const { isNewest, ...history } = found
  const writes = history.entries.filter(entry => entry.type === 'write')
  const revisions = client && (await revisionsOf(client, key, writes))
  const cells = writes.map(write => [
    view.millisecondText(write.atMs),
    view.operationText(write),
    escaped(view.tokenText(write)),
    // The shard's version would be mistaken for etcd's version of the key.
    String((revisions === null ? write.version : revisions.get(write.version)) ?? '-'),
    `${write.gid}/${write.slot}`,
  ])
  const titles = [...HEAD, revisions === null ? 'VERSION' : 'REVISION', 'INSTANCE']
  const [head, ...rows] = columns([titles, ...cells]).split('\n')
  const isUnwritten = client === null && isNewest && writes.length === 0
  const hint = isUnwritten && !session.isJson ? await keyspaceHint(session, name) : []
  const lines = [
    ...(isNewest ? [escaped(view.summaryText(history)), ...hint, ''] : []),
    ...(writes.length > 0 ? [head] : []),
    ...history.entries.map(entry =>
      entry.type === 'gap' ? `GAP: ${view.gapText(entry)}` : rows.shift(),
    ),
    ...(history.entries.length > 0 ? [''] : []),
    ...(history.next === null ? [] : [`older:   repeat with --before ${history.next}`]),
    ...writes.slice(0, 1).map(({ gid, slot }) => `replay:  shardctl trace instance ${gid}/${slot}`),
    `history: ${view.reachText(history)}`,
  ]
  const entries = history.entries.map(entry =>
    entry.type === 'gap' || revisions === null
      ? entry
      : { ...entry, revision: revisions.get(entry.version) ?? null },
  )
  show(session, { ...history, entries }, lines.join('\n'))
  return CODE.ok
}

/** `top` prints a key of a keyspace as KEYSPACE:KEY. Only an admin can read the names. */
async function keyspaceHint(session: Session, key: string): Promise<readonly string[]> {
  if (!session.isKnown.shardmasters) return []
  const { keyspaces } = await catalogOf(session)
    .list()
    .catch(() => ({ keyspaces: [] }))
  const name = keyspaces.find(one => key.startsWith(`${one.name}:`))?.name
  if (name !== undefined)
    return [`For a key of the keyspace ${name}, leave out "${name}:" and add --keyspace ${name}.`]
  // Every cluster has `default`, so that one counts only once it is written.
  const used = keyspaces.filter(
    ({ id, status }) => id !== DEFAULT_KEYSPACE.id || (status?.bytes ?? 0) > 0,
  )
  if (used.length === 0) return []
  const names = used.slice(0, HINTED_MAX).map(one => one.name)
  const more = used.length > HINTED_MAX ? ', or another of shardctl keyspace list' : ''
  return [
    `Keyspaces were not searched. For a key in one, add --keyspace: ${names.join(', ')}${more}.`,
  ]
}
