// A log leaves the thread to the other replicas of its process.

import '../../../support/steady-clock.ts'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeWalFiles } from '../../../../server/storage/log/files.ts'
import { SyncTurns } from '../../../../server/storage/log/log-writer.ts'
import { recover } from '../../../../server/storage/log/recovery.ts'
import { runWal, until } from '../../../support/storage/wal-run.ts'

const test = suite('logs of one process')
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'logs-'))
const newFiles = () => nodeWalFiles(fs.mkdtempSync(path.join(folder, 'log-')))
test.after(() => fs.rmSync(folder, { recursive: true }))

test('one log per turn syncs on the thread, and none while others sync in parallel', async () => {
  const turns = new SyncTurns()
  const files = [newFiles(), newFiles(), newFiles()]
  const runs = await Promise.all(files.map(each => runWal(each, { turns, segmentBytes: 65_536 })))
  for (const run of runs) await run.write('first')
  const isInline = ({ wal, durable }) => {
    const number = wal.append(Buffer.from('x'), 0)
    wal.flush()
    return durable() === number
  }
  await nextTurn()
  assert.equal(runs.map(isInline), [true, false, false])
  assert.is(turns.syncing, 2)
  assert.not(isInline(runs[0]))
  await until(() => runs.every(({ wal }) => wal.stats().waiting === 0))
  for (const run of runs) {
    await nextTurn()
    assert.ok(isInline(run))
  }
  await nextTurn()
  runs[0].wal.append(Buffer.alloc(16 * 1024), 0)
  assert.not(isInline(runs[0]), 'a large write never blocks beside other logs')
  turns.pace.note(1_000)
  assert.not(
    runs.some(({ wal }) => wal.stats().isBlocking),
    'one slow sync warns all',
  )
  for (const { wal } of runs) await wal.close()
})

test('recovery verifies and searches at most a megabyte per turn', async () => {
  const files = newFiles()
  const { wal } = await runWal(files, { segmentBytes: 8 * 2 ** 20 })
  for (let slot = 1; slot <= 4000; slot++) wal.append(Buffer.alloc(1000, 1), slot)
  await wal.close()
  // Without I/O in the background, every turn is one that recovery gives up.
  const read = async (fd, buffer, at) => fs.readSync(fd, buffer, 0, buffer.length, at)
  let found = null
  void recover({ ...files, read, sync: async () => {} }).then(result => {
    found = result
  })
  let turns = 0
  for (; found === null; turns++) await nextTurn()
  assert.is(found.payloads.length, 4001)
  assert.ok(turns >= 8, `${turns} turns`)
})

test.run()
