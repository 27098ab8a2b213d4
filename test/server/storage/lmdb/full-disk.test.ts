// LMDB must never meet a full disk: it does not survive that (reserve-space.ts). The space reserved
// for a flush is enough for whatever LMDB then writes, and a disk with too little space, to the
// page, refuses the flush and nothing else.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { holdFile, openLmdbFile } from '../../../../server/storage/lmdb/file.ts'
import { Layer } from '../../../../server/storage/lmdb/layer.ts'
import { openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { packedChanges, packPieces, unpacked } from '../../../../server/storage/lmdb/piece.ts'
import { FileReserve, pagesOf } from '../../../../server/storage/lmdb/reserve-space.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const test = suite('store on a full disk')

/** Each leaves one more page free. */
const STEPS = sized(40, 120)
const PAGES_BYTES = [4096, 16_384]
const VALUE_BYTES = [0, 20, 300, 1_900, 2_100, 4_000, 9_000, 300_000]

function makeFolder(): string {
  return fs.mkdtempSync(path.join(tmpdir(), 'shardglass-full-'))
}

/** Changes of one round: many small ones, or a few large ones, or deletions among them. */
function drawRound(random: Random): Layer {
  const layer = new Layer()
  const kinds = random.shuffled(VALUE_BYTES).slice(0, random.between(1, 3))
  for (let count = random.pick([1, 10, 200, 1_500]); count > 0; count--) {
    const key = `${random.between(0, 3_000)}${'k'.repeat(random.pick([0, 30, 900]))}`
    const bytes = count > 50 ? Math.min(9_000, random.pick(kinds)) : random.pick(kinds)
    layer.set(key, random.chance(0.2) ? null : Buffer.alloc(bytes, count))
  }
  return layer
}

for (const pageBytes of PAGES_BYTES) {
  test(`the space reserved for a flush covers all that LMDB writes in it (pages of ${pageBytes})`, () => {
    for (let seed = 1; seed <= sized(1, 3); seed++) writeRounds(seed, pageBytes)
  })
}

function writeRounds(seed: number, pageBytes: number): void {
  const dir = makeFolder()
  const file = openLmdbFile({ dir, mapBytes: 2 ** 32, pageBytes })
  const data = path.join(dir, 'data.mdb')
  const room = new FileReserve(file, data)
  const random = new Random(seed, 'rounds')
  for (let round = 1; round <= 25; round++) {
    const changes = unpacked(packedChanges(Buffer.concat([...packPieces(drawRound(random))])))
    assert.is(room.reserve([changes]), true)
    const made = fs.statSync(data).size
    file.root.transactionSync(() => {
      for (const [index, key] of changes.keys.entries()) {
        const value = changes.valueAt(index)
        if (value === null) file.states[0].removeSync(key)
        else file.states[0].putSync(key, value)
      }
    })
    const { lastPageNumber } = { lastPageNumber: Number.NaN, ...file.root.getStats() }
    const used = (lastPageNumber + 1) * pageBytes
    assert.ok(used <= made, `seed ${seed}, round ${round}: ${used} bytes used, ${made} made`)
  }
  room.close()
  void file.root.close()
  fs.rmSync(dir, { recursive: true })
}

test('the reserved space covers scattered deletes in a deep tree, beside a snapshot', async () => {
  const dir = makeFolder()
  const file = openLmdbFile({ dir, mapBytes: 2 ** 32, pageBytes: 4096 })
  const data = path.join(dir, 'data.mdb')
  const room = new FileReserve(file, data)
  const sorted = Array.from({ length: 3_000 }, (_, at) => `${at}`.padEnd(1_000, 'k'))
  const all = [...new Random(1, 'keys').shuffled(sorted)]
  file.root.transactionSync(() => {
    for (const key of all) file.states[0].putSync(key, Buffer.alloc(1_000))
  })
  const { release } = holdFile(file)
  for (const count of [1, 5, 20, 50, 200]) {
    const keys = all.splice(0, count)
    room.setTail(0)
    assert.ok(room.reserve([{ keys, lengthAt: () => 0, valueAt: () => null }]))
    const { size } = fs.statSync(data)
    file.root.transactionSync(() => {
      for (const key of keys) file.states[0].removeSync(key)
    })
    assert.ok((pagesOf(file).lastPage + 1) * 4096 <= size, `${count} deletes`)
  }
  release()
  room.close()
  await file.root.close()
  fs.rmSync(dir, { recursive: true })
})

test('a store goes on with the pages that its file has', async () => {
  const dir = makeFolder()
  const made = openLmdbFile({ dir, mapBytes: 2 ** 32, pageBytes: 16_384 })
  assert.is({ pageSize: 0, ...made.root.getStats() }.pageSize, 16_384)
  await made.root.close()
  const onFailure = (error: Error) => assert.unreachable(error.message)
  for (const value of ['one', 'two']) {
    const store = await openLmdbStore(dir, { onFailure, mapBytes: 2 ** 32 })
    if (value === 'two') assert.is(String(store.get('key')), 'one')
    store.transact(transaction => {
      transaction.put('key', Buffer.from(value))
      for (let at = 0; at < 3_000; at++) transaction.put(`${at}`, Buffer.alloc(at, value))
    })
    await store.flush()
    await store.close()
  }
  fs.rmSync(dir, { recursive: true })
})

test('with btrfs beneath it, a full disk is waited for', () => {
  if (process.getuid?.() !== 0) return console.log('\nSKIPPED: full btrfs: needs root')
  const folder = makeFolder()
  const image = `${folder}.img`
  fs.writeFileSync(image, '')
  fs.truncateSync(image, 128 * 1024 * 1024)
  const made = spawnSync('mkfs.btrfs', ['-q', image])
  const mount = `mount -o loop ${image} ${folder} || exit 77`
  // Whether btrfs finds room elsewhere depends on when it has cleaned up: so its flag is looked at, too.
  const flags = `lsattr -l ${folder}/store/data.mdb >&2`
  const ran = made.status === 0 ? runOnSmallDisk(folder, mount, 'full-disk 6 tree', flags) : null
  fs.rmSync(image)
  fs.rmSync(folder, { recursive: true })
  if (ran === null || ran.status === 77) {
    return console.log('\nSKIPPED: full btrfs: needs mkfs.btrfs, and a system that mounts it')
  }
  const said = `${ran.signal ?? ran.status}: ${ran.stdout}${ran.stderr}`
  assert.match(ran.stdout, /^steps 6, refused [1-6], entries (\d+) of \1\n$/, said)
  assert.match(ran.stderr, /No_COW/, said)
})

function runOnSmallDisk(folder: string, mount: string, script: string, after = 'true') {
  const [name, steps = '', kind = ''] = script.split(' ')
  const file = path.join(import.meta.dirname, `../../../support/storage/${name}-script.ts`)
  const run = `timeout 240 ${process.execPath} --import tsx ${file} ${folder} ${steps} ${kind}`
  return spawnSync('unshare', ['--mount', 'sh', '-c', `${mount}; ${run} && ${after}`], {
    encoding: 'utf8',
    timeout: 250_000,
  })
}

for (const kind of ['tree', 'runs']) {
  test(`with any number of free pages a flush commits or fails whole, and commits given space (${kind})`, () => {
    if (process.getuid?.() !== 0)
      return console.log('\nSKIPPED: full disk, page by page: needs root')
    const folder = makeFolder()
    const mount = `mount -t tmpfs -o size=24m tmpfs ${folder} || exit 77`
    const ran = runOnSmallDisk(folder, mount, `full-disk ${STEPS} ${kind}`)
    fs.rmSync(folder, { recursive: true })
    if (ran.error !== undefined || ran.status === 77) {
      return console.log('\nSKIPPED: full disk, page by page: needs unshare and mount')
    }
    const said = `${ran.signal ?? ran.status}: ${ran.stdout}${ran.stderr}`
    const line = /^steps \d+, refused (\d+), entries (\d+) of (\d+)\n$/.exec(ran.stdout)
    assert.ok(line !== null && line[2] === line[3], said)
    const refused = Number(line[1])
    // How many, depends on what was merged and made free meanwhile.
    assert.ok(refused > 0 && refused < STEPS, said)
  })
}

test('a shard is deleted where the disk has no space to copy its pages', () => {
  const folder = makeFolder()
  const mount = `mount -t tmpfs -o size=24m tmpfs ${folder} || exit 77`
  const ran = process.getuid?.() === 0 ? runOnSmallDisk(folder, mount, 'low-space') : null
  fs.rmSync(folder, { recursive: true })
  if (ran === null || ran.error !== undefined || ran.status === 77) {
    return console.log('\nSKIPPED: nearly full disk: needs root, unshare and mount')
  }
  assert.is(ran.stdout, 'entries 1\n', `${ran.stdout}${ran.stderr}`)
})

test('a snapshot that fits only in part is not installed, and commits whole once there is space', () => {
  const folder = makeFolder()
  const mount = `mount -t tmpfs -o size=64m tmpfs ${folder} || exit 77`
  const ran = process.getuid?.() === 0 ? runOnSmallDisk(folder, mount, 'half-snapshot') : null
  fs.rmSync(folder, { recursive: true })
  if (ran === null || ran.error !== undefined || ran.status === 77) {
    return console.log('\nSKIPPED: half a snapshot: needs root, unshare and mount')
  }
  assert.is(ran.stdout, 'entries 1, then 10000\n', `${ran.stdout}${ran.stderr}`)
})

test.run()
