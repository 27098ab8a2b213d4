// The retained log's files: what they return after restarts, limits, gaps and damage.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BATCH_OPS_MAX, FETCH_BYTES_MAX, LOG_RETAINED_SLOTS } from '../../../server/base/limits.ts'
import { retentionFor } from '../../../server/runtime/disk/retention.ts'
import {
  type DiskRetainedLog,
  openRetainedLog,
} from '../../../server/storage/retained/retained-log.ts'

const test = suite('the retained log on disk')
const MIB = 1024 * 1024
const AMPLE = { wantedBytes: 2 ** 30, roomBytes: 2 ** 30 }
const dir = join(fs.mkdtempSync(join(tmpdir(), 'shardglass-retained-')), 'retained')
const valueAt = slot => Buffer.from(slot % 7 === 0 ? '' : `${slot};`.repeat(2_500))
const firstOf = name => Number.parseInt(name.split('-')[1], 10)
const paths = () =>
  fs
    .readdirSync(dir)
    .sort((a, b) => firstOf(a) - firstOf(b))
    .map(name => join(dir, name))
const diskBytes = () => paths().reduce((sum, path) => sum + fs.statSync(path).size, 0)
const settled = () => log.read(0, 0)
let log: DiskRetainedLog
let losses: string[]

async function reopen(more = {}) {
  await log?.close()
  const onLoss = error => losses.push(error.message)
  log = await openRetainedLog({ dir, incarnation: 'a0', applied: 1e9, onLoss, ...more })
  log.limit(AMPLE)
}

async function append(from, to) {
  for (let slot = from; slot <= to; slot++) {
    log.append(slot, valueAt(slot))
    if (slot % 10 === 0) await settled()
  }
}

/** Reads and checks all that follows `from`, and returns the last slot read. */
async function readFrom(from) {
  for (let slot = from; ;) {
    const values = await log.read(slot, 100_000)
    if (values.length === 0) return slot - 1
    for (const value of values) assert.ok(valueAt(slot++).equals(value), `slot ${slot - 1}`)
  }
}

test.before.each(async () => {
  losses = []
  await reopen({ applied: 0 })
  await append(1, 305)
})
test.after(async () => {
  await log.close()
  fs.rmSync(join(dir, '..'), { recursive: true })
})

test('every slot is read back from any position, also after restarts', async () => {
  for (const from of [305, 1, 77, 78, 76]) assert.is(await readFrom(from), 305)
  await reopen()
  await append(306, 400)
  await reopen()
  assert.equal([await readFrom(1), log.bytes, losses], [400, diskBytes(), []])
})

test('a chunk of tiny slots fits a message, and a huge slot is read whole', async () => {
  for (let slot = 306; slot < 30_000; slot++) log.append(slot, new Uint8Array())
  log.append(30_000, Buffer.alloc(3 * MIB, 1))
  assert.ok((await log.read(400, FETCH_BYTES_MAX)).length <= LOG_RETAINED_SLOTS + BATCH_OPS_MAX)
  assert.ok(Buffer.alloc(3 * MIB, 1).equals((await log.read(30_000, 1))[0]))
})

test('slots beyond the store are forgotten for good', async () => {
  await reopen({ applied: 123 })
  assert.is(log.last, 123)
  log.append(124, Buffer.from('decided anew'))
  await reopen()
  assert.equal((await log.read(123, MIB)).map(String), [`${valueAt(123)}`, 'decided anew'])
})

test('another incarnation starts empty', async () => {
  await reopen({ incarnation: 'b0' })
  assert.equal([log.slots, paths()], [0, []])
})

test('a gap discards the slots before it', async () => {
  await append(400, 420)
  assert.equal([log.first, await readFrom(300), await readFrom(400)], [400, 299, 420])
  assert.is(paths().length, 1)
})

test('pinned slots outlast the wanted size, but not the room on the disk', async () => {
  log.pin(100)
  log.limit({ ...AMPLE, wantedBytes: 0 })
  assert.equal([await readFrom(100), log.first > 1], [305, true])
  log.limit({ wantedBytes: 0, roomBytes: MIB })
  await settled()
  assert.ok(log.first > 100 && diskBytes() <= MIB && diskBytes() > 0)
  log.pin(Number.POSITIVE_INFINITY)
  await append(306, 310)
  assert.equal([log.slots, log.bytes, paths()], [0, 0, []])
})

const flip = at => path => {
  const bytes = fs.readFileSync(path)
  fs.writeFileSync(path, bytes.with(at, bytes[at] ^ 64))
}
const DAMAGE = {
  'a flipped bit': flip(5_000),
  'a wrong size': flip(7),
  'a truncated file': path => fs.truncateSync(path, 1_000),
  'a missing file': path => fs.rmSync(path),
  'a misplaced file': path => fs.copyFileSync(paths()[4], path),
}
for (const [name, damage] of Object.entries(DAMAGE)) {
  test(`${name} costs only the slots up to it`, async () => {
    await reopen()
    damage(paths()[2])
    assert.ok((await readFrom(1)) < 200)
    assert.equal([log.first < 200, await readFrom(log.first), losses.length], [true, 305, 1])
  })
}

test('a restart skips a torn tail, a hole and foreign files', async () => {
  await log.close()
  fs.truncateSync(paths().at(-1), fs.statSync(paths().at(-1)).size - 1)
  fs.rmSync(paths()[1])
  fs.mkdirSync(join(dir, 'foreign'))
  await reopen()
  assert.equal([log.first > 1, log.last, await readFrom(log.first)], [true, 300, 300])
})

test('a folder that cannot be written is reported once, and replaced at the next start', async () => {
  await reopen()
  fs.rmSync(dir, { recursive: true })
  fs.writeFileSync(dir, '')
  await append(306, 400)
  assert.equal([log.slots, losses.length], [0, 1])
  await reopen()
  await append(401, 410)
  assert.is(await readFrom(401), 410)
})

test('a halted log changes no file', async () => {
  const before = diskBytes()
  log.halt()
  await log.close()
  await log.clear()
  assert.is(diskBytes(), before)
})

test('retention follows the store and the spare space, and ends before the reserve', () => {
  const mib = (store, free, isLow = false) => {
    const disk = { storeBytes: store * MIB, freeBytes: free * MIB, reserveBytes: 256 * MIB, isLow }
    return Math.min(...Object.values(retentionFor(disk))) / MIB
  }
  assert.equal(
    [mib(2_000, 1e5), mib(1, 1e5), mib(2_000, 1_168), mib(2_000, 768), mib(2_000, 1e5, true)],
    [1_000, 0, 100, 0, 0],
  )
})

test.run()
