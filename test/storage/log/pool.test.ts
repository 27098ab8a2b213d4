// The log's next file is made in small pieces while there is time, and at once when there is none.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WalDisk } from '../../support/wal-disk.ts'
import { runWal, until } from '../../support/wal-run.ts'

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

test('a log that is closed does not rest', async () => {
  const { run, pieces } = await begun(4 * MIB)
  await run.wal.close()
  assert.ok(pieces.length < 8, pieces.join())
})

test.run()
