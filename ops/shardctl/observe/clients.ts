// `shardctl clients`: who sends the requests, who is refused, and who holds the locks.

import { type Command, Option } from 'commander'
import {
  CLIENT_LIMIT_MAX,
  CLIENT_ORDERS,
  type ClientOrder,
  failuresOf,
} from '../../../server/http/clients/client-report.ts'
import { escaped } from '../../../server/process/log.ts'
import { figureText } from '../../../server/telemetry/keys/key-report.ts'
import {
  causeText,
  heldText,
  loadText,
  memoryText,
  percentText,
  refusalText,
} from '../../cluster-state/client-text.ts'
import type { Client, ClientList, LockList, Usage } from '../../cluster-state/clients.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { bytesText, durationText } from '../../cluster-state/format.ts'
import { sayMissing } from '../names.ts'
import { CODE, type Run, type Session, show, UsageError, wholeNumber } from '../session.ts'

type Flags = { readonly sort: ClientOrder; readonly search?: string; readonly limit: string }
type Nodes = { readonly all: readonly string[]; readonly shardkv: readonly string[] }

/** A node gets this share of `--timeout`, so a frozen one cannot make the others' figures stale. */
const NODE_TIMEOUT_SHARE = 0.3
const HEAD = [
  'CLIENT',
  'REQUESTS/S',
  'SHARE',
  'REFUSED/S',
  'ERRORS/S',
  'P99',
  'IN/S',
  'OUT/S',
  'WATCHES',
  'LAST USED',
]

export function addClientsCommand(program: Command, run: Run): void {
  program
    .command('clients [name]')
    .description('show load, refusals, watches and locks by token; of all, or of one')
    .addOption(
      new Option('--sort <column>', 'highest first').choices(CLIENT_ORDERS).default('requests'),
    )
    .option('--search <text>', 'only tokens whose name contains this')
    .option('--limit <n>', `rows, up to ${CLIENT_LIMIT_MAX}`, '20')
    .action(run(clients))
}

async function clients(
  session: Session,
  name: string | undefined,
  { sort, search, ...flags }: Flags,
): Promise<number> {
  const limit = wholeNumber(flags.limit, '--limit', 1)
  if (limit > CLIENT_LIMIT_MAX) throw new UsageError(`--limit must be at most ${CLIENT_LIMIT_MAX}`)
  // Loaded on demand: other commands should not wait for zod.
  const { readClients, readLocks } = await import('../../cluster-state/clients.ts')
  const nodes = await nodesOf(session)
  const [list, locks] = await Promise.all([
    readClients(nodes.all, { name, search, sort, limit }, callOf(session)),
    readLocks(nodes.shardkv, { name }, callOf(session)),
  ])
  if (list.nodes === 0) {
    // This fails with the usual message and exit code if the token or the network is the cause.
    await session.shardmasters.upgrade()
    throw new Error(`no node reported its clients: ${list.missing[0]?.error}`)
  }
  const text = `${clientsText(list, name !== undefined)}\n\n${locksText(locks, limit)}`
  show(session, { ...list, locks: locks.nodes === 0 ? null : locks.locks }, text)
  await sayMissing(session, list.missing)
  return CODE.ok
}

/** When the nodes last accepted each token. */
export async function usageIn(session: Session): Promise<Usage> {
  const { readUsage } = await import('../../cluster-state/clients.ts')
  return readUsage((await nodesOf(session)).all, callOf(session))
}

function callOf({ token, timeoutMs }: Session): { token: string; timeoutMs: number } {
  return { token, timeoutMs: timeoutMs * NODE_TIMEOUT_SHARE }
}

/** Any node can list the others, even while the shardmasters are down. */
async function nodesOf(session: Session): Promise<Nodes> {
  const { isNode, newestTargets, urlOfTarget } = await import(
    '../../cluster-state/membership/target-file.ts'
  )
  const seeds = [
    ...(session.isKnown.shardmasters ? session.givenMasters : []),
    ...session.knownNodes,
  ]
  const { token, timeoutMs } = callOf(session)
  const targets = await newestTargets({ shardmasters: seeds, token: () => token }, timeoutMs)
  if (targets === null) return { all: [...new Set(seeds)], shardkv: session.knownNodes }
  const shardkv = targets.filter(({ labels }) => labels.role === 'shardkv')
  return {
    all: [...new Set(targets.filter(isNode).map(urlOfTarget))],
    shardkv: [...new Set(shardkv.map(urlOfTarget))],
  }
}

function clientsText(list: ClientList, isDetailed: boolean): string {
  if (list.clients.length === 0)
    return `No node has seen such a token; shardctl token list shows the names. ${memoryText(list, Date.now())}`
  const refusals = list.clients.flatMap(({ name, refused, lastRefusal: last }) => {
    if (last === null || (refused === 0 && !isDetailed)) return []
    return `${name}: requests refused, ${refusalText(last, Date.now())} (last: ${last.op} from ${last.address}, ${agoText(last.at)}).`
  })
  return [
    loadText(list),
    ...refusals,
    ...list.clients.flatMap(client => troubleOf(client, isDetailed)),
    '',
    columns([HEAD, ...list.clients.map(rowOf)]),
    `means of the last ${list.seconds} s${list.hasMore ? '; --limit, --sort or --search shows other clients' : ''}`,
  ].join('\n')
}

function troubleOf(client: Client, isDetailed: boolean): readonly string[] {
  const { name, lastFailure: last, watchLagSeconds: lag } = client
  const lines = lag < 1 ? [] : [`${name}: a watch is ${durationText(lag * 1e6)} behind.`]
  if (last === null || (failuresOf(client) === 0 && !isDetailed)) return lines
  return [`${name}: ${causeText(last.cause)}; last: ${last.op}, ${agoText(last.at)}.`, ...lines]
}

function rowOf(client: Client): readonly string[] {
  return [
    client.name,
    figureText(client.requests),
    percentText(client.share),
    figureText(client.refused),
    figureText(failuresOf(client)),
    client.p99 === null ? '-' : durationText(client.p99 * 1e6),
    bytesText(Math.round(client.bytesIn)),
    bytesText(Math.round(client.bytesOut)),
    String(client.watches),
    client.lastUsedAt === null ? 'not seen' : agoText(client.lastUsedAt),
  ]
}

function locksText({ locks, count, nodes, missing }: LockList, limit: number): string {
  if (nodes === 0) return `locks: unknown: ${escaped(missing[0]?.error ?? 'no group has joined')}`
  if (count === 0)
    return missing.length === 0
      ? 'locks: none'
      : 'locks: unknown: none is listed, but some nodes did not report'
  const rows = locks
    .slice(0, limit)
    .map(lock => [
      lock.holder ?? 'unknown',
      heldText(lock),
      `${lock.waiting}${lock.isStuck ? ', stuck' : ''}`,
      lock.waiters.join(', ') || '-',
      String(lock.shard),
      escaped(lock.key),
    ])
  const head = ['HOLDER', 'HELD FOR', 'WAITING', 'WAITERS', 'SHARD', 'LOCK']
  return `locks${count > rows.length ? `: ${rows.length} of ${count}` : ''}\n${columns([head, ...rows])}`
}

function agoText(at: number): string {
  const ms = Date.now() - at
  return ms < 2_000 ? 'now' : `${durationText(1000 * ms)} ago`
}
