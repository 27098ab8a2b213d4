// Turns a keyspace into etcd's snapshot file (format.ts). The first pages of the file name the last, so
// the keys are read twice: first for their sizes alone. Nothing is kept but the leases.

import { createHash } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import type { SnapshotCall } from '../../shardkv/keyspaces/calls.ts'
import type { ResultOf } from '../../shardkv/keyspaces/results.ts'
import { NO_VALUE } from '../../shardkv/keyspaces/rows.ts'
import { ERRORS } from '../errors.ts'
import { SECONDS_MIN } from '../leases.ts'
import { keyValueOf } from '../pages.ts'
import { run, type Scope, statusOf } from '../scope.ts'
import { onHeap } from '../shares/claim.ts'
import { KEY_VALUE } from '../wire/messages.ts'
import { encodeProtobuf } from '../wire/protobuf.ts'
import { BoltWriter, type Layout, metaPages, PAGE_BYTES } from './bolt-writer.ts'
import { COMPACTION_KEYS, revisionKey, STORED_LEASE } from './format.ts'

/** `remaining` is the size of the database after this part. The checksum follows it. */
export type Part = { readonly revision: number; readonly blob: Buffer; readonly remaining: number }
/** `leases` has each one's TTL in seconds. */
type Contents = { readonly revision: number; readonly leases: Map<bigint, number> }

/** etcd's other buckets. Its tools expect some of them. */
const EMPTY_BUCKETS = 'alarm auth authRoles authUsers cluster members members_removed'.split(' ')
/** Many clients accept messages of only 4 MiB. */
const PART_BYTES = 1024 * 1024
const LEASE_BYTES = onHeap(100)
/** A key is as much work as sending so many more bytes. */
const KEY_WORK_BYTES = 256
const LEASES_PER_TURN = 2_000

/** Throws an EtcdError if it cannot go on. Only a whole file gets its checksum. */
export async function* snapshotOf(scope: Scope): AsyncGenerator<Part> {
  if ((await statusOf(scope)).limits === undefined) throw ERRORS.snapshotNeedsUpgrade
  const contents = await readLeases(scope)
  const { revision } = contents
  const layout = await measure(scope, contents)
  const hash = createHash('sha256')
  const written = [metaPages(layout)]
  const writer = new BoltWriter(pages => written.push(pages))
  let remaining = layout.pages * PAGE_BYTES
  function* takeParts(): Generator<Part> {
    const bytes = Buffer.concat(written.splice(0))
    hash.update(bytes)
    collectAfter(bytes.length)
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      const blob = bytes.subarray(at, at + PART_BYTES)
      remaining -= blob.length
      yield { revision, blob, remaining }
    }
  }
  for await (const _ of fill(writer, scope, contents, true)) yield* takeParts()
  const { root } = writer.end()
  yield* takeParts()
  assert(root === layout.root && remaining === 0, 'both passes find the same keys')
  yield { revision, blob: hash.digest(), remaining }
}

/** The revision is that of the first page. Leases have no history, so further pages may be newer. */
async function readLeases(scope: Scope): Promise<Contents> {
  const leases = new Map<bigint, number>()
  let revision: number | null = null
  let from: bigint | null = null
  do {
    const page: ResultOf<'leases'> = await run(
      scope,
      { type: 'leases', from, hasSeconds: true },
      'leases',
    )
    for (const [at, lease] of page.leases.entries()) leases.set(lease, page.seconds?.[at] ?? 0)
    scope.claim?.add(LEASE_BYTES * page.leases.length)
    revision ??= page.revision
    from = page.next
  } while (from !== null)
  return { revision, leases }
}

async function measure(scope: Scope, contents: Contents): Promise<Layout> {
  const counter = new BoltWriter(null)
  await Array.fromAsync(fill(counter, scope, contents, false))
  return counter.end()
}

/** Adds all buckets, and yields after each portion. Without `hasValues` the values are zeros. */
async function* fill(
  writer: BoltWriter,
  scope: Scope,
  { revision, leases }: Contents,
  hasValues: boolean,
): AsyncGenerator<void> {
  let zeros = Buffer.alloc(0)
  let last = { revision: 0, sub: 0 }
  for await (const { entries, sizes } of pagesOf(scope, revision, hasValues)) {
    for (const [at, entry] of entries.entries()) {
      const { key, modRevision, lease, version } = entry
      const size = sizes[at] ?? 0
      if (!hasValues && size > zeros.length) zeros = Buffer.alloc(size)
      const value = hasValues ? entry.value : zeros.subarray(0, size)
      const stored = version === 0 ? { key } : keyValueOf(entry, value)
      last = { revision: modRevision, sub: modRevision === last.revision ? last.sub + 1 : 0 }
      const encoded = encodeProtobuf(KEY_VALUE, stored)
      writer.add(revisionKey(modRevision, last.sub, version === 0), encoded)
      // This lease has ended since the revision. Without it, etcd would keep its keys for ever.
      if (lease !== 0n && !leases.has(lease)) leases.set(lease, SECONDS_MIN)
    }
    yield
  }
  // A jump has no change, and `etcdutl snapshot status` reports the revision of the last one.
  if (last.revision < revision && revision > 1) writer.add(revisionKey(revision, 0, true), NO_VALUE)
  writer.endBucket('key')
  const ids = BigUint64Array.from(leases.keys()).sort()
  for (const [at, id] of ids.entries()) {
    const ID = BigInt.asIntN(64, id)
    const key = Buffer.allocUnsafe(8)
    key.writeBigUInt64BE(id)
    writer.add(key, encodeProtobuf(STORED_LEASE, { ID, TTL: leases.get(ID) ?? 0 }))
    if ((at + 1) % LEASES_PER_TURN === 0) yield await scope.client.environment.sleep(0)
  }
  writer.endBucket('lease')
  // The file has no history.
  for (const name of COMPACTION_KEYS) writer.add(Buffer.from(name), revisionKey(revision))
  writer.endBucket('meta')
  for (const name of EMPTY_BUCKETS) writer.endBucket(name)
}

/** Reads one page ahead, and yields each in its keyspace's turn. */
async function* pagesOf(
  scope: Scope,
  revision: number,
  hasValues: boolean,
): AsyncGenerator<ResultOf<'snapshot'>> {
  const lane = scope.claim?.share.lanes.events
  const read = (from: Pick<SnapshotCall, 'start' | 'hop'>): Promise<ResultOf<'snapshot'>> =>
    run(scope, { type: 'snapshot', revision, hasValues, ...from }, 'snapshot').catch(error =>
      Promise.reject(error === ERRORS.compacted ? ERRORS.snapshotCompacted : error),
    )
  for (let page = await read({ start: { revision: 0, sub: 0 }, hop: null }); ;) {
    const following = page.next && read({ start: page.next, hop: page.hop })
    // Its failure is thrown below, unless the client has gone by then.
    following?.catch(() => undefined)
    if (lane?.isBusy) await lane.turn()
    const bytes = page.sizes.reduce((sum, size) => sum + KEY_WORK_BYTES + size, 0)
    lane?.spend(1, bytes)
    yield page
    if (following === null) return
    page = await following
  }
}
