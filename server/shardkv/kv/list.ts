// Lists a group's keys in byte order, by merging the ranges of its shards. A page is read at one
// instant, after a quorum has confirmed the leader. The next page starts after the last key,
// wherever the shards are by then.

import type { ByteString } from '../../base/bytes.ts'
import { LIST_BYTES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { prefixRange, type StoreEntry, type StoreReader } from '../../base/store.ts'
import { blocksRead, type Lock, type LockTable } from '../atomic/lock-table.ts'
import { dataKey, decodeVersioned } from '../keyspace.ts'
import { isAwaited, isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ListedEntry, ListedReply, RefusedReply, ShardkvReply } from '../wire/reply.ts'
import type { ListRequest } from './operation.ts'

const NO_VALUE = new Uint8Array(0)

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
  const merger = new RangeMerger(intact.map(shard => entriesOf(shard, request, store)))
  try {
    const entries: ListedEntry[] = []
    let bytes = 0
    for (let next = merger.take(); next !== null; next = merger.take()) {
      if (entries.length >= request.limit || bytes >= LIST_BYTES_MAX) {
        return { ...page, entries, isWhole: false }
      }
      const stored = decodeVersioned(next.entry[1])
      const { version, size, dueAt } = stored
      const entry = { key: next.key, version, value: request.hasValues ? stored.value : NO_VALUE }
      const ttlMs = dueAt === 0 ? 0 : Math.max(0, dueAt - state.timeAt(next.shard, now.micros))
      entries.push(dueAt === 0 ? entry : { ...entry, ttlMs })
      bytes += next.key.length + (request.hasValues ? size : 0)
    }
    return { ...page, entries, isWhole: true }
  } finally {
    merger.close()
  }
}

/**
 * The locks whose writes may be missing from this page, including locks on keys that do not exist
 * yet.
 */
export function locksOnPage(
  { from, to, asOf }: Required<ListRequest>,
  { shards, entries, isWhole }: ListedReply,
  held: LockTable,
  store: StoreReader,
): readonly Lock[] {
  const end = isWhole ? to : `${entries.at(-1)?.key}\0`
  const locks: Lock[] = []
  for (const shard of shards) {
    for (const [key, lock] of held.in(shard, store)) {
      if (key >= from && (end === '' || key < end) && blocksRead(lock, asOf)) locks.push(lock)
    }
  }
  return locks
}

type Head = { readonly shard: number; readonly key: ByteString; readonly entry: StoreEntry }

function* entriesOf(
  shard: number,
  { from, to }: ListRequest,
  store: StoreReader,
): Generator<Head, undefined> {
  const start = dataKey(shard, '')
  const end = to === '' ? prefixRange(start).to : start + to
  for (const entry of store.range({ from: start + from, to: end })) {
    yield { shard, key: entry[0].slice(start.length), entry }
  }
}

/** Merges sorted ranges: `take` returns the smallest of their next entries. */
class RangeMerger {
  private readonly sources: { readonly rest: Iterator<Head, undefined>; head: Head }[] = []

  constructor(ranges: readonly Iterator<Head, undefined>[]) {
    for (const rest of ranges) {
      const first = rest.next()
      if (first.done !== true) this.sources.push({ rest, head: first.value })
    }
  }

  take(): Head | null {
    let least = this.sources[0]
    if (least === undefined) return null
    for (const source of this.sources) if (source.head.key < least.head.key) least = source
    const { head } = least
    const next = least.rest.next()
    if (next.done === true) this.sources.splice(this.sources.indexOf(least), 1)
    else least.head = next.value
    return head
  }

  close(): void {
    for (const { rest } of this.sources) rest.return?.()
  }
}
