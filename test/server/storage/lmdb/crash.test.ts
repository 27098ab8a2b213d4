// The store's file after a crash, and files of other formats.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { openLmdbFile } from '../../../../server/storage/lmdb/file.ts'
import { type LmdbStore, openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { sized } from '../../../support/size.ts'
import { list, put } from '../../../support/storage/both-stores.ts'
import { until } from '../../../support/storage/wal-run.ts'

const test = suite('file of a store')

function open(dir: string): Promise<LmdbStore> {
  const onFailure = (error: Error): void => {
    throw error
  }
  return openLmdbStore(dir, { mapBytes: 2 ** 30, onFailure })
}

function makeFolder(): string {
  return fs.mkdtempSync(path.join(os.tmpdir(), 'store-'))
}

test('a file of another format is refused, and left alone', async () => {
  const dir = makeFolder()
  await (await open(dir)).close()
  const file = openLmdbFile({ dir, mapBytes: 2 ** 30 })
  await file.meta.put('format', Buffer.from('3'))
  await file.root.close()
  const message = await open(dir).then(
    () => 'it was opened',
    error => String(error),
  )
  assert.match(message, /format 3, this program knows 2: written by a newer version/)
  fs.rmSync(dir, { recursive: true })
})

test('a file without runs, of the format before, is read and gets the new one', async () => {
  const dir = makeFolder()
  const before = await open(dir)
  put(before, [['key', 'value']])
  await before.close()
  const file = openLmdbFile({ dir, mapBytes: 2 ** 30 })
  await file.meta.put('format', Buffer.from('1'))
  await file.root.close()
  const store = await open(dir)
  assert.equal(list(store), [['key', 'value']])
  await store.close()
  const after = openLmdbFile({ dir, mapBytes: 2 ** 30 })
  assert.is(String(after.meta.get('format')), '2')
  await after.root.close()
  fs.rmSync(dir, { recursive: true })
})

for (const kind of ['tree', 'runs']) {
  test(`kill -9 at any moment leaves one whole transaction, not older than the last flush (${kind})`, async () => {
    const dir = makeFolder()
    for (const lines of sized([5], [2, 5, 9])) {
      const flushed = await writeUntilKilled([dir, kind], lines)
      const store = await open(dir)
      const values = Array.from(store.range({ from: 'key', to: 'l' }), ([, value]) => String(value))
      assert.is(values.length, 100)
      assert.ok(
        values.every(value => value === values[0]),
        'all of one round',
      )
      assert.ok(
        Number.parseInt(values[0] ?? '', 10) >= flushed,
        `${values[0]?.slice(0, 9)} ${flushed}`,
      )
      await store.close()
    }
    fs.rmSync(dir, { recursive: true })
  })
}

/** Kills the writer some time after it said `lines` lines; returns the last number it said. */
async function writeUntilKilled(flags: readonly string[], lines: number): Promise<number> {
  const file = new URL('../../../support/storage/store-writer.ts', import.meta.url).pathname
  const args = ['--import', import.meta.resolve('tsx'), file, ...flags]
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  let said: readonly string[] = []
  let text = ''
  child.stdout.on('data', data => {
    text += data
    said = text.split('\n').slice(0, -1)
  })
  const exited = once(child, 'exit')
  await until(() => said.length >= lines)
  child.kill('SIGKILL')
  await exited
  return Number(said.at(-1))
}

test.run()
