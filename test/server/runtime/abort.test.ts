// What the abort of a run does to its storage.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeRun } from '../../../server/runtime/node-run.ts'
import { openDirectory, openStorage } from '../../../server/runtime/storage.ts'
import { StorageLines } from '../../../server/telemetry/logs/storage-lines.ts'
import { StorageMetrics } from '../../../server/telemetry/metrics/storage-metrics.ts'

const test = suite('aborting a run')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-abort-'))
test.after(() => rmSync(folder, { recursive: true }))

const log = () => undefined
const newRun = () => new NodeRun({ log, onFatal: assert.unreachable })

async function openIn(run: NodeRun) {
  const node = { storage: 'disk', data: join(folder, 'data'), cluster: 'test', replica: 0 }
  const directory = await openDirectory({ node, kind: 'shardkv', gid: 1 })
  run.defer(() => directory.release())
  const [metrics, lines] = [new StorageMetrics(), new StorageLines(log)]
  return openStorage(directory, run, { host: {}, header: () => [], onDurable: log, metrics, lines })
}

test('an abort writes nothing that was only in memory', async () => {
  const [first, second] = [newRun(), newRun()]
  const { store, wal } = await openIn(first)
  store.transact(transaction => transaction.put('flushed', Buffer.from('yes')))
  await store.flush()
  store.transact(transaction => transaction.put('half of a step', Buffer.from('no')))
  wal.append(Buffer.from('not a record'), 1)
  await first.abort()
  const again = await openIn(second)
  const found = ['flushed', 'half of a step'].map(key => String(again.store.get(key) ?? 'absent'))
  await second.abort()
  assert.equal([found, again.wal.recordCount], [['yes', 'absent'], 0])
})

test('an abort silences at once, and releases in reverse order after the start has ended', async () => {
  const run = newRun()
  const events = []
  let finishOpening = null
  const opening = new Promise(resolve => {
    finishOpening = resolve
  })
  const starting = run.start(async () => {
    run.defer(() => void events.push('unlock'))
    run.onAbort(() => events.push('silence'))
    await opening
    run.defer(() => void events.push('close'))
    run.onAbort(() => events.push('late silence'))
    return { stop: assert.unreachable }
  })
  const aborting = run.abort()
  await new Promise(setImmediate)
  assert.equal(events, ['silence'])
  finishOpening()
  await aborting
  assert.equal(events, ['silence', 'late silence', 'close', 'unlock'])
  assert.is(await starting.catch(({ name }) => name), 'AbortError')
})

test.run()
