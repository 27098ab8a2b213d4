// `shardctl top`: the busiest shards, and the hottest and most contended keys.

import type { Command } from 'commander'
import { type ConfigView, ShardglassError } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { placesOf } from '../../../server/shardmaster/config/config.ts'
import {
  FIGURES,
  figureText,
  type ShardStats,
  TOP_LIMIT,
  TOP_LIMIT_MAX,
} from '../../../server/telemetry/keys/key-report.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { sayMissing } from '../names.ts'
import {
  CODE,
  codeOf,
  type Run,
  type Session,
  say,
  show,
  UsageError,
  wholeNumber,
} from '../session.ts'

type TopFlags = { readonly shard?: string; readonly limit: string }
type Row = ShardStats & { readonly key?: string }

/** A node gets this share of `--timeout`, so a frozen one cannot make the others' figures stale. */
const NODE_TIMEOUT_SHARE = 0.3
const HEAD = ['SHARD', 'GROUP', 'READS/S', 'WRITES/S', 'CONFLICTS/S', 'LOCK WAITS/S', 'WAITING']

export function addTopCommand(program: Command, run: Run): void {
  program
    .command('top')
    .description('show the busiest shards, and the hottest and most contended keys')
    .option('--shard <n>', 'only this shard')
    .option('--limit <n>', `rows in each list, up to ${TOP_LIMIT_MAX}`, String(TOP_LIMIT))
    .action(run(top))
}

async function top(session: Session, flags: TopFlags): Promise<number> {
  const limit = wholeNumber(flags.limit, '--limit', 1)
  if (limit > TOP_LIMIT_MAX) throw new UsageError(`--limit must be at most ${TOP_LIMIT_MAX}`)
  const shard = flags.shard === undefined ? undefined : wholeNumber(flags.shard, '--shard')
  const config = await configOrNull(session)
  if (shard !== undefined && config !== null && shard >= config.shards.length) {
    throw new UsageError(`--shard must be 0 to ${config.shards.length - 1}`)
  }
  // Loaded on demand: other commands should not wait for zod.
  const { readTop } = await import('../../cluster-state/top.ts')
  const urls = config === null ? session.knownNodes : await nodesToQuery(session, config)
  const call = { token: session.token, timeoutMs: session.timeoutMs * NODE_TIMEOUT_SHARE }
  const found = await readTop(urls, { limit, shard }, call)
  if (found.nodes === 0) {
    throw new Error(
      `no node reported its keys: ${found.missing[0]?.error ?? 'no group has joined'}`,
    )
  }
  const idle = found.shards.length === 0 ? 'none' : 'none stands out'
  const sections = [
    `means of the last ${found.seconds} s; reads and writes are estimated from a sample`,
    ...(found.shards.length === 0 ? [] : [section('busiest shards', found.shards, config)]),
    section('hottest keys', found.hottest, config, idle),
    section('most contended keys', found.contended, config),
  ]
  show(session, found, sections.join('\n\n'))
  await sayMissing(session, found.missing)
  return CODE.ok
}

/**
 * The latest configuration, or null if the shardmasters are down. Groups keep serving without them,
 * so the known nodes are still worth querying.
 */
export async function configOrNull(session: Session): Promise<ConfigView | null> {
  try {
    return await session.shardmasters.query()
  } catch (error) {
    const isOutage = error instanceof ShardglassError && codeOf(error) === CODE.unavailable
    if (!isOutage || session.knownNodes.length === 0) throw error
    if (!session.isJson) say('shardctl: no shardmaster responds; asking only the known nodes')
    return null
  }
}

/**
 * The URLs of all groups' replicas. Includes departed groups that still serve shards, if the token
 * and the release allow listing them.
 */
async function nodesToQuery(session: Session, config: ConfigView): Promise<readonly string[]> {
  const pending = await session.shardmasters.handoffs().catch(error => {
    if (!(error instanceof ShardglassError)) throw error
    const isOutage = codeOf(error) === CODE.unavailable
    if (isOutage && !session.isJson)
      say(`shardctl: groups that have left are not included: ${error.detail}`)
    return []
  })
  const members = Object.keys(config.groups).flatMap(gid => placesOf(config, Number(gid)) ?? [])
  const leavers = pending.flatMap(({ from, servers }) => (from in config.groups ? [] : servers))
  return [...new Set([...members, ...leavers])].filter(Boolean)
}

function section(
  title: string,
  rows: readonly Row[],
  config: ConfigView | null,
  empty = 'none',
): string {
  const [first] = rows
  if (first === undefined) return `${title}: ${empty}`
  const lines = rows.map(row => [
    String(row.shard),
    String(config?.shards[row.shard] ?? '-'),
    ...FIGURES.map(name => figureText(row[name])),
    escaped(row.key ?? ''),
  ])
  return `${title}\n${columns([[...HEAD, first.key === undefined ? '' : 'KEY'], ...lines])}`
}
