// The reader of etcd's files, on whole, foreign and damaged ones. snapshots.test.ts has real etcd's.

import assert from 'node:assert/strict'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { suite } from 'uvu'
import { BadFile } from '../../../../ops/procedures/keyspaces/bolt-reader.ts'
import { PAGE_BYTES } from '../../../../server/etcd/snapshot/bolt-writer.ts'
import {
  META,
  metaChecksum,
  revisionKey,
  STORED_LEASE,
} from '../../../../server/etcd/snapshot/format.ts'
import { encodeProtobuf } from '../../../../server/etcd/wire/protobuf.ts'
import { changeOf, contentsOf, databaseOf, withChecksum } from '../../../support/etcd/bolt-files.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const test = suite("etcd's files")

const DATABASE = databaseOf({
  key: Array.from({ length: 40 }, (_, at) =>
    changeOf(at + 2, `k${at % 25}`, at % 7 === 6 ? null : 'v'.repeat(at === 20 ? 9_000 : at)),
  ),
  lease: [['12345678', encodeProtobuf(STORED_LEASE, { ID: 5n, TTL: 60 })]],
  meta: [['finishedCompactRev', revisionKey(20)]],
})
const SNAPSHOT = withChecksum(DATABASE)

const outcomeOf = (bytes, onRead?) =>
  contentsOf(bytes, onRead).catch(error =>
    error instanceof BadFile ? error.message : Promise.reject(error),
  )

test('the revision is the highest of changes and compactions, in the layout of 3.6 too', async () => {
  const key = [changeOf(2, 'a', '1'), changeOf(3, 'b', '2'), changeOf(4, 'a', null)]
  const newer = [
    ['storageVersion', '3.6.0'],
    ['term', '\0\0\0\0\0\0\0\x02'],
  ]
  const layouts = [
    [{ key }, 4],
    [{ key, meta: [['finishedCompactRev', revisionKey(9)]] }, 9],
    [{ key, meta: [['confState', '{}'], ['scheduledCompactRev', revisionKey(7)], ...newer] }, 7],
    [{ key: [...key, [revisionKey(1_000), '']] }, 1_000],
  ]
  for (const [buckets, expected] of layouts) {
    const { revision, keys } = await contentsOf(databaseOf(buckets))
    assert.deepEqual([revision, keys.map(one => `${one.key}=${one.value}`)], [expected, ['b=2']])
  }
})

test('a file of another kind is named', async () => {
  const kinds = [
    ['', /it is empty/],
    [gzipSync(SNAPSHOT), /compressed: unpack/],
    [zstdCompressSync(SNAPSHOT), /compressed: unpack/],
    ['PK\x03\x04', /an archive/],
    [`${'\0'.repeat(257)}ustar`, /an archive/],
    ['shardglass backup 2\n', /shardctl restore/],
    ['SQLite format 3\0', /SQLite/],
    ['{"header":{}}', /JSON/],
    ['<html>', /is no snapshot of etcd: give the file of etcdctl snapshot save/],
    [databaseOf({ logs: [['a', 'b']] }), /not etcd's/],
    [databaseOf({ key: [changeOf(2 ** 52 + 2, 'a', 'b')] }), /has a revision above/],
  ]
  for (const [bytes, expected] of kinds) assert.match(await outcomeOf(Buffer.from(bytes)), expected)
})

test('a snapshot that is cut anywhere but before its checksum is truncated', async () => {
  const ends = Array.from({ length: 200 }, (_, at) => 20 + at * Math.floor(DATABASE.length / 200))
  for (const end of [...ends, PAGE_BYTES, DATABASE.length - PAGE_BYTES, SNAPSHOT.length - 1])
    assert.match(await outcomeOf(SNAPSHOT.subarray(0, end)), /^is truncated/)
  assert.deepEqual(await outcomeOf(DATABASE), await outcomeOf(SNAPSHOT))
})

test('a tree that shares its pages is refused before they are read again and again', async () => {
  const bytes = Buffer.from(DATABASE)
  const root = Number(bytes.readBigUInt64LE(META.root)) * PAGE_BYTES
  // The root becomes a branch whose only child is itself.
  bytes.fill(0, root + 8, root + PAGE_BYTES)
  for (const [at, byte] of [
    [8, 1],
    [10, 1],
    [16, 16],
    [20, 1],
    [24, root / PAGE_BYTES],
  ])
    bytes[root + at] = byte
  assert.match(await outcomeOf(bytes), /its pages form no tree/)
})

test('a fuzzer finds no crash, no endless read, and no wrong result behind a checksum', async () => {
  const random = new Random(1, 'bolt')
  const messages = new Set()
  const pages = DATABASE.length / PAGE_BYTES
  for (let round = 0; round < sized(1_500, 100_000); round++) {
    const hasChecksum = round % 10 === 0
    const original = hasChecksum ? SNAPSHOT : DATABASE
    const bytes = Buffer.from(original)
    for (let left = random.between(1, 3); left > 0; left--) {
      const page = random.between(0, pages - 1) * PAGE_BYTES
      const at = page + random.between(0, random.pick([20, 80, 400]))
      const odd = [0, 1, 2, 255, 2 ** 16 - 1, 2 ** 31, 2 ** 32 - 1, random.between(0, pages)]
      const kind = random.pick(['bit', 'bit', 'number', 'number', 'page'])
      if (kind === 'bit') bytes[at] ^= 1 << random.between(0, 7)
      else if (kind === 'number') bytes.writeUInt32LE(random.pick(odd), at - (at % 4))
      else bytes.copy(bytes, random.between(2, pages - 1) * PAGE_BYTES + 8, page + 8, page + 512)
    }
    for (const meta of round % 2 === 1 ? [bytes, bytes.subarray(PAGE_BYTES)] : [])
      meta.writeBigUInt64LE(metaChecksum(meta), META.checksum)
    let total = 0
    const outcome = await outcomeOf(bytes, length => {
      total += length
      assert.ok(length <= bytes.length && total <= 12 * bytes.length, `round ${round}`)
    })
    if (typeof outcome === 'string') messages.add(outcome.replace(/\d+/g, ''))
    else assert.ok(!hasChecksum || bytes.equals(original), `round ${round} was accepted`)
  }
  assert.ok(messages.size >= 12, [...messages].join('\n'))
})

test.run()
