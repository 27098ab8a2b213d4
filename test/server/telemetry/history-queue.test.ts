// The queue of key history while no archive takes its batches.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ArchiveLink } from '../../../server/telemetry/history/archive-link.ts'
import { encodeBatch, RECORD_BYTES } from '../../../server/telemetry/history/write-batch.ts'

const test = suite('the queue of key history')

const linkWithoutArchive = () =>
  new ArchiveLink({ url: () => [], peerTokens: () => ['secret'], log: () => undefined })

function batchOf(writes: number): Buffer {
  const records = Buffer.alloc(writes * RECORD_BYTES)
  return encodeBatch({ gid: 1, secretId: 1, epoch: 0, tokens: [], records })
}

test('small batches keep little more memory alive than their size', async () => {
  const link = linkWithoutArchive()
  for (let count = 0; count < 2_000; count++) {
    link.send(batchOf(1))
    Buffer.allocUnsafe(Buffer.poolSize / 4) // the node's other work
  }
  await link.stop(0)
  const slabs = new Set(link.queue.map(({ buffer }) => buffer))
  const kept = [...slabs].reduce((sum, { byteLength }) => sum + byteLength, 0)
  assert.ok(kept <= 2_000 * batchOf(1).length + Buffer.poolSize, `${kept} bytes`)
})

test('a full queue counts the writes that it drops', async () => {
  const link = linkWithoutArchive()
  for (let count = 0; count < 100; count++) link.send(batchOf(8_000))
  await link.stop(0)
  const kept = 800_000 - link.droppedWrites
  assert.ok(kept > 430_000 && kept < 480_000, `${kept} writes`)
})

test.run()
