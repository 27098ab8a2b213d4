// Lists a group's keys and folders, by merging the ranges of its shards. A page is read at one
// instant, after a quorum has confirmed the leader. The next page starts after the last key,
// wherever the shards are by then.

import { LIST_BYTES_MAX, LIST_READ_BYTES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader } from '../../base/store.ts'
import { blocksRead, type Lock, type LockTable } from '../atomic/lock-table.ts'
import { isAwaited, isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ListedEntry, ListedReply, RefusedReply, ShardkvReply } from '../wire/reply.ts'
import { folderEntry, isInRange, listedAfter } from './list-order.ts'
import { ListScan, type Scanned } from './list-scan.ts'
import type { ListRequest } from './operation.ts'
import { ValueScan } from './value-scan.ts'

const NO_VALUE = new Uint8Array(0)
/**
 * A page ends after this many seeks, so that other requests get their turn. A large folder has keys
 * in every shard, and takes a seek in each.
 */
const SEEKS_MAX = 64

export function onList(
  id: number,
  request: ListRequest,
  state: GroupState,
  context: MachineContext<ShardkvReply>,
): void {
  const refusal = refusalOf(request, state)
  if (refusal !== null) return context.reply(id, refusal)
  const taken = context.read(id, request)
  if (taken === 'notLeader') context.reply(id, { type: taken, leader: context.leader })
  else if (taken === 'overloaded') context.reply(id, { type: taken })
}

/**
 * Returns null if the request is for this group, and the group can serve. Otherwise returns a
 * rejection, with the addresses of group `gid` if they are known.
 */
export function refusalOf(
  { gid }: Pick<ListRequest, 'gid'>,
  { gid: localGid, config, servers, recovery }: GroupState,
): RefusedReply | null {
  if (gid === localGid && recovery.isFenced) return { type: 'notLeader', leader: null }
  if (gid === localGid && config !== null) return null
  const known = servers.get(gid)
  const num = config?.num ?? 0
  const refusal: RefusedReply =
    known === undefined || gid === localGid
      ? { type: 'noGroup', config: num }
      : { type: 'wrongGroup', config: num, gid, servers: known }
  return refusal
}

export function listIn(
  request: ListRequest,
  state: GroupState,
  { store, now }: MachineContext<ShardkvReply>,
  stepBytes = LIST_READ_BYTES_MAX,
): ListedReply {
  const shards: number[] = []
  const others = new Set<number>()
  for (let shard = request.first; shard < request.end; shard++) {
    const record = state.shard(shard)
    if (isServed(record)) shards.push(shard)
    if (isAwaited(record)) others.add(record.gid)
  }
  const lost = shards.filter(shard => state.shard(shard).isLost)
  const page = {
    type: 'listed',
    shards,
    givers: [...others],
    ...(lost.length > 0 && { lost }),
  } as const
  // List no keys of a lost shard: it may hold part of a backup that is being restored.
  const intact = shards.filter(shard => !lost.includes(shard))
  const counts = intact.map(shard => state.shard(shard))
  const scan = new ListScan(intact, request, new ValueScan(store, request.hasValues, counts))
  // The first key of each shard must be read, whatever its size.
  const readBytesMax = scan.bytes + Math.min(stepBytes, LIST_READ_BYTES_MAX)
  try {
    const entries: ListedEntry[] = []
    let bytes = 0
    for (let next = scan.take(); next !== null; next = scan.take()) {
      if (next.stored === null && next.key === entries.at(-1)?.key) continue
      const isSpent = scan.seeks > SEEKS_MAX || (scan.bytes > readBytesMax && entries.length > 0)
      if (entries.length >= request.limit || bytes >= LIST_BYTES_MAX || isSpent) {
        return { ...page, entries, isWhole: false }
      }
      const entry = entryOf(next, request, state, now.micros)
      entries.push(entry)
      bytes += entry.key.length + entry.value.length
    }
    return { ...page, entries, isWhole: true }
  } finally {
    state.stepReads.add(scan.bytes, { now })
    scan.close()
  }
}

function entryOf(
  { shard, key, stored }: Scanned,
  { hasValues }: ListRequest,
  state: GroupState,
  micros: number,
): ListedEntry {
  if (stored === null) return folderEntry(key)
  const entry = { key, version: stored.version, value: hasValues ? stored.value : NO_VALUE }
  if (stored.dueAt === 0) return entry
  return { ...entry, ttlMs: Math.max(0, stored.dueAt - state.timeAt(shard, micros)) }
}

/**
 * The locks whose writes may be missing from this page, including locks on keys that do not exist
 * yet, and on keys in its folders.
 */
export function locksOnPage(
  { asOf, ...range }: ListRequest & { readonly asOf: number },
  { shards, entries, isWhole }: ListedReply,
  held: LockTable,
  store: StoreReader,
): readonly Lock[] {
  const rest = isWhole ? null : listedAfter(range, entries.at(-1)?.key ?? '')
  const locks: Lock[] = []
  for (const shard of shards) {
    for (const [key, lock] of held.in(shard, store)) {
      const isOnPage = isInRange(key, range) && (rest === null || !isInRange(key, rest))
      if (isOnPage && blocksRead(lock, asOf)) locks.push(lock)
    }
  }
  return locks
}
