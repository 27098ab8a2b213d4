// `shardctl restore --prefix` and `--shard`: previews what would change in a live cluster, asks for
// confirmation, and applies the changes.

import { createInterface } from 'node:readline/promises'
import { SHARDS_MAX } from '../../../server/base/limits.ts'
import { BULK_KEYS } from '../../../server/client/bulk/bulk-keys.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { invocation } from '../../../server/process/invocation.ts'
import type { KeyspaceEntry } from '../../../server/shardkv/inventory.ts'
import { probe } from '../../../server/shardkv/restore/batch.ts'
import { isRestoring, RESTORE_IN_PROGRESS } from '../../../server/shardmaster/recovery/restore.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { plural } from '../../cluster-state/format.ts'
import { keyspacesJson, keyspacesText } from '../../cluster-state/inventory-text.ts'
import { shardsIn } from '../../cluster-state/shard-list.ts'
import type { Snapshot } from '../../procedures/backup/snapshot.ts'
import {
  Comparison,
  type Difference,
  type Selection,
} from '../../procedures/restore/differences.ts'
import type { HttpTarget } from '../../procedures/restore/http-target.ts'
import { type Applied, applyDifferences, type Policy } from '../../procedures/restore/live-keys.ts'
import { lostAmong, restoreLostShards } from '../../procedures/restore/lost-shards.ts'
import { RestoreError, type Target } from '../../procedures/restore/target.ts'
import { backupJson, backupText, meter, sayWarning } from '../backup/source.ts'
import type { Progress } from '../progress.ts'
import { CODE, type Session, show, UsageError } from '../session.ts'
import { countKey, type Preview, previewRow, previewTable } from './preview.ts'

export type PartFlags = Policy & {
  readonly prefix?: readonly string[]
  readonly shard?: readonly string[]
  readonly yes?: boolean
  readonly dryRun?: boolean
}

export type RestoreJob = {
  readonly session: Session
  readonly target: HttpTarget
  readonly snapshot: Snapshot
  readonly progress: Progress
  readonly throttle: (bytes: number) => Promise<void>
}

/** The backup's keyspaces in the selected shards that serve (empty-keyspaces.ts). */
export type ShardKeyspaces = {
  /** The cluster has no data of these. */
  readonly empty: readonly KeyspaceEntry[]
  readonly staying: readonly KeyspaceEntry[]
  readonly loadEmpty: () => Promise<void>
}

/** Listing a prefix in one shard takes about as long as reading this much of a backup. */
const BYTES_PER_LIST = 256 * 1024

/** The keys that the flags select; null for a restore of the whole cluster. */
export async function selectionOf(target: Target, flags: PartFlags): Promise<Selection | null> {
  const { prefix: prefixes = [''], shard } = flags
  if (flags.prefix?.includes('')) throw new UsageError('--prefix must not be empty')
  if (flags.prefix === undefined && shard === undefined) {
    if (!flags.onlyMissing && !flags.deleteExtra) return null
    throw new UsageError('--only-missing and --delete-extra need --prefix or --shard')
  }
  const selected = shard === undefined ? null : shardsIn(shard, SHARDS_MAX)
  if (typeof selected === 'string')
    throw new UsageError(`--shard must be like 17 or 3,5-7, not "${shard?.join()}"`)
  const config = await target.query()
  const { length, 0: gid = 0 } = config.shards
  if (isRestoring(config)) throw new RestoreError('conflict', RESTORE_IN_PROGRESS)
  if (gid === 0) throw new RestoreError('conflict', 'no group has joined yet')
  if (selected === null) {
    // This status request fails without an admin token, which every kind of restore requires.
    await target.send(gid, () => probe(0))
    return { prefixes, shards: null }
  }
  if (selected.some(one => one >= length))
    throw new UsageError(`--shard: the cluster has shards 0 to ${length - 1}`)
  const lost = await lostAmong(target, config, selected)
  if (lost.size > 0 && flags.prefix !== undefined)
    throw new UsageError('lost shards are restored whole: leave out --prefix')
  return { prefixes, shards: { config, selected, lost } }
}

export async function restorePart(
  job: RestoreJob,
  selection: Selection,
  inShards: ShardKeyspaces,
  flags: PartFlags,
): Promise<number> {
  const { session, target, snapshot, progress } = job
  checkCoverage(snapshot, selection, flags)
  warnOfKeyspaces(job, selection, inShards)
  const keys = session.clerk[BULK_KEYS]('restore')
  const listed = await shardByShard(job, selection)
  const comparison = new Comparison(keys, snapshot, listed, () => target.now())
  const lost = selection.shards?.lost ?? new Set<number>()
  try {
    await comparison.load(meter(progress, 'reading', snapshot.bytes))
    const preview = await previewOf(counted(comparison, progress, 'comparing'), flags)
    const keyspaces = [...keyspacesInLost(snapshot, selection), ...inShards.empty]
    const reopened = { lostShards: [...lost], ...keyspacesJson(keyspaces) }
    const result = { backup: backupJson(snapshot), preview, ...reopened }
    if (!session.isJson)
      show(session, null, previewText(snapshot, preview, lost) + withText(keyspaces))
    const [unmatched] = comparison.unmatched
    if (unmatched !== undefined) {
      const hint = 'check its spelling, or choose an earlier backup or --at'
      throw new RestoreError(
        'conflict',
        `the backup has no key with this prefix, "${unmatched}": ${hint}`,
      )
    }
    if (flags.dryRun || !(flags.yes || (await isConfirmed(session)))) {
      show(session, { restored: false, ...result }, 'nothing was changed')
      if (flags.dryRun) return CODE.ok
      throw new UsageError('not confirmed: pass --yes to apply this preview')
    }
    const applied = await apply(job, comparison, { lost, ...inShards }, flags)
    const total = { ...applied, written: applied.written + preview.lost.keys }
    show(session, { restored: true, ...total, ...result }, appliedText(total) + withText(keyspaces))
    return CODE.ok
  } finally {
    await comparison.close()
  }
}

/** The backup of a directory lacks other groups' shards, which must not be taken for empty ones. */
function checkCoverage({ origin, cut }: Snapshot, { shards }: Selection, policy: Policy): void {
  if (cut.heldShards === undefined || cut.heldShards.length === origin.shards) return
  const held = new Set(shards?.config.shards.length === origin.shards ? cut.heldShards : [])
  const emptied = policy.deleteExtra ? shards?.selected : [...(shards?.lost ?? [])]
  if (emptied?.every(shard => held.has(shard))) return
  const own = `shards ${ranges(cut.heldShards)} of ${origin.shards}`
  throw new RestoreError(
    'conflict',
    `the backup is of a directory with only ${own}: give --shard with some of these, or keys would be lost`,
  )
}

function keyspacesInLost({ inventory }: Snapshot, { shards }: Selection): readonly KeyspaceEntry[] {
  return inventory.keyspaces.filter(({ id }) => shards?.lost.has(id % shards.config.shards.length))
}

function withText(keyspaces: readonly KeyspaceEntry[]): string {
  const text = keyspacesText(keyspaces)
  return text === null ? '' : `, with ${text}`
}

function warnOfKeyspaces(
  { session, snapshot }: RestoreJob,
  { shards }: Selection,
  { staying }: ShardKeyspaces,
): void {
  if (!snapshot.hasKeyspaces || shards === null) return
  const names = keyspacesText(staying)
  if (names !== null)
    sayWarning(session, `this leaves out ${names}: only --keyspace replaces one that has keys`)
}

/**
 * Names every shard if the backup is large, so that each is listed alone. A page over all shards
 * reads many times the values that it returns.
 */
async function shardByShard(
  { target, snapshot }: RestoreJob,
  selection: Selection,
): Promise<Selection> {
  if (selection.shards !== null) return selection
  const config = await target.query()
  const lists = config.shards.length * selection.prefixes.length
  if (snapshot.bytes < lists * BYTES_PER_LIST) return selection
  return { ...selection, shards: { config, selected: [...config.shards.keys()], lost: new Set() } }
}

async function apply(
  job: RestoreJob,
  comparison: Comparison,
  { lost, loadEmpty }: ShardKeyspaces & { readonly lost: ReadonlySet<number> },
  policy: Policy,
): Promise<Applied> {
  const { session, target, snapshot, progress, throttle } = job
  try {
    const onRead = meter(progress, 'restoring lost shards', snapshot.bytes)
    if (lost.size > 0) await restoreLostShards(target, snapshot, lost, { onRead, throttle })
    await loadEmpty()
    const differences = counted(comparison, progress, 'restoring')
    const now = (): number => target.now()
    const keys = session.clerk[BULK_KEYS]('restore')
    return await applyDifferences(keys, differences, { ...policy, throttle, now })
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause)
    const detail = `${reason}; some keys may be restored, and the same command restores the rest`
    throw new ShardglassError({ code: 'not-restored', outcome: 'unknown', detail, cause })
  }
}

async function* counted(
  comparison: Comparison,
  progress: Progress,
  activity: string,
): AsyncGenerator<Difference> {
  let count = 0
  for await (const difference of comparison.differences()) {
    progress.show(`${activity}: ${plural(++count, 'key')}`)
    yield difference
  }
  progress.clear()
}

async function previewOf(
  differences: AsyncIterable<Difference>,
  policy: Policy,
): Promise<Preview<Difference['type']>> {
  const preview: Preview<Difference['type']> = {
    lost: previewRow('create'),
    missing: previewRow('create'),
    changed: previewRow(policy.onlyMissing ? 'keep' : 'overwrite'),
    extra: previewRow(policy.deleteExtra ? 'delete' : 'keep'),
    unchanged: previewRow('keep'),
    leased: previewRow('keep'),
    expired: previewRow('skip'),
  }
  for await (const { type, key } of differences) countKey(preview[type], key)
  return preview
}

function previewText(
  snapshot: Snapshot,
  preview: Preview<Difference['type']>,
  lost: ReadonlySet<number>,
): string {
  const reopened = lost.size === 0 ? '' : `\nlost shards to load and reopen: ${ranges([...lost])}`
  const leased =
    preview.leased.keys === 0
      ? ''
      : '\nkeys with a TTL may be locks, and stay as they are; to restore one, delete it first'
  return `${backupText(snapshot)}\n${previewTable(preview)}${leased}${reopened}`
}

function appliedText({ written, deleted, skipped }: Applied): string {
  const raced = skipped === 0 ? '' : `, ${skipped} skipped because clients wrote them meanwhile`
  return `${plural(written, 'key')} restored, ${deleted} deleted${raced}`
}

export async function isConfirmed({ isJson }: Session): Promise<boolean> {
  if (isJson || !invocation().stdin.isTTY || !invocation().stdout.isTTY) return false
  const lines = createInterface({ input: invocation().stdin, output: invocation().stderr })
  const closed = new Promise<string>(resolve => lines.once('close', () => resolve('')))
  const answer = await Promise.race([lines.question('Apply these changes? [y/N] '), closed])
  lines.close()
  return /^y(es)?$/i.test(answer.trim())
}
