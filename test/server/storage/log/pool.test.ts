// The log's next file is made in small pieces while there is time, and at once when there is none.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WalDisk } from '../../../support/storage/wal-disk.ts'
import { own, runWal, until } from '../../../support/storage/wal-run.ts'

const test = suite('files of the log')
const MIB = 1024 * 1024

/** A log with one record, and how many zeros each sync has found in a file since. */
async function begun(segmentBytes: number) {
  const disk = new WalDisk()
  const [write, sync] = [disk.write.bind(disk), disk.sync.bind(disk)]
  const zeros = new Map<number, number>()
  const pieces: number[] = []
  disk.write = (fd, bytes, position) => {
    if (!bytes.subarray(0, 64).some(Boolean)) zeros.set(fd, (zeros.get(fd) ?? 0) + bytes.length)
    return write(fd, bytes, position)
  }
  disk.sync = fd => {
    if (zeros.has(fd)) pieces.push(zeros.get(fd)!)
    zeros.delete(fd)
    return sync(fd)
  }
  const run = await runWal(disk, { segmentBytes })
  await run.write('first', 1)
  assert.is(pieces.shift(), segmentBytes, 'the first file is waited for')
  const isMade = () => pieces.reduce((sum, piece) => sum + piece, 0) >= segmentBytes
  return { run, pieces, made: () => until(isMade, 60_000) }
}

test('a file that is far from needed reaches the disk in small pieces', async () => {
  const { run, pieces, made } = await begun(2 * MIB)
  await made()
  assert.equal(pieces, Array(8).fill(MIB / 4))
  await run.wal.close()
})

for (const [when, bytes] of [
  ['a quarter of the active one is used', MIB],
  ['a record waits for it', 4 * MIB],
] as const) {
  test(`the rest of a file is made at once when ${when}`, async () => {
    const { run, pieces, made } = await begun(4 * MIB)
    await run.write('x'.repeat(bytes), 2)
    await made()
    const isMost = (piece: number) => piece >= MIB && piece < 4 * MIB
    assert.ok(pieces.some(isMost), pieces.join())
    await run.wal.close()
  })
}

const sizesOn = disk => disk.list().map(name => disk.size(disk.open(name, 'existing')) / MIB)

test('a log that starts small doubles its segments as they fill, and is read back whole', async () => {
  const disk = new WalDisk()
  const options = { segmentBytes: 4 * MIB, startsSmall: true }
  const run = await runWal(disk, options)
  await run.write('first', 1)
  await until(() => run.wal.stats().bytes === 2 * MIB)
  assert.equal(sizesOn(disk), [1, 1])
  const texts = Array.from({ length: 30 }, (_, index) => String(index).padEnd(0.3 * MIB, '.'))
  for (const text of texts) await run.write(text, 2)
  await run.wal.close()
  assert.equal(sizesOn(disk).slice(0, 5), [1, 1, 2, 4, 4])
  const again = await runWal(disk, options)
  assert.ok(own(again.recovered).join() === ['first', ...texts].join())
  await again.wal.close()
})

test('a small segment takes a larger record', async () => {
  const disk = new WalDisk()
  const run = await runWal(disk, { segmentBytes: 4 * MIB, startsSmall: true })
  const texts = ['first', 'x'.repeat(3 * MIB), 'last']
  for (const text of texts) await run.write(text, 1)
  await run.wal.close()
  const again = await runWal(disk)
  assert.ok(own(again.recovered).join() === texts.join())
  await again.wal.close()
})

test('a log goes on with small segments where a larger one has no space', async () => {
  const disk = new WalDisk()
  const write = disk.write.bind(disk)
  let refusals = 0
  disk.write = (fd, bytes, position) => {
    if (position + bytes.length <= MIB) return write(fd, bytes, position)
    refusals += 1
    return Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC' }))
  }
  const run = await runWal(disk, { segmentBytes: 4 * MIB, startsSmall: true })
  for (let slot = 1; slot <= 4; slot++) await run.write('x'.repeat(0.75 * MIB), slot)
  assert.equal([run.durable(), run.failures, refusals > 0], [4, [], true])
  await run.wal.close()
})

test('a closed log does not pause between writes', async () => {
  const { run, pieces } = await begun(4 * MIB)
  await run.wal.close()
  assert.ok(pieces.length < 8, pieces.join())
})

test.run()
