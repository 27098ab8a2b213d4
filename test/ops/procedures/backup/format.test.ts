import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { suite } from 'uvu'
import { BackupWriter } from '../../../../ops/procedures/backup/file-writer.ts'
import { ChainWriter, chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { pruneFolder } from '../../../../ops/procedures/backup/pruning.ts'
import { rateOf } from '../../../../ops/procedures/backup/rate-limit.ts'
import { openSnapshot, verify } from '../../../../ops/procedures/backup/snapshot.ts'
import {
  cutAt,
  del,
  fill,
  ORIGIN,
  put,
  stateOf,
  writeBackup,
} from '../../../support/backup-files.ts'

const test = suite('backup format')
let dir = ''
let file = ''
test.before.each(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'backup-format-'))
  file = join(dir, 'one.backup')
})
test.after.each(() => fs.rmSync(dir, { recursive: true }))

const opened = (...chunks) => verify([{ name: 'x', read: () => Readable.from(chunks) }])
const small = async () => fs.readFileSync(await writeBackup(file, [put('a', '1')], 1000))
const stateAt = async at => stateOf(await openSnapshot(dir, { at }))

/** time of a cut → its records. */
async function chain(cuts) {
  const writer = new ChainWriter(dir, ORIGIN)
  for (const [at, records] of Object.entries(cuts)) await fill(await writer.next(), records, +at)
}

test('records of all sizes come back in the order of the calls, also of overlapping ones', async () => {
  const large = Buffer.alloc(1024 * 1024, Buffer.from([0, 255, 10, 13]))
  const records = [put('ä'.repeat(512), large, 5), put('b', ''), put('c', large), del('b')]
  const writer = await BackupWriter.toFile(file, ORIGIN)
  await Promise.all(records.map(record => writer.write([record])))
  const { checksum, bytes } = await writer.finish(cutAt(1000))
  const { writes, tokens, laterTokens, ...facts } = await openSnapshot(file)
  assert.deepEqual(facts, {
    id: checksum,
    origin: ORIGIN,
    cut: cutAt(1000),
    files: 1,
    bytes,
    records: 4,
    keyRecords: records.length,
    isEmpty: false,
    hasKeyspaces: false,
    needsVersion7: false,
    jobs: [],
    inventory: { hasNativeKeys: true, keyspaces: [] },
    lastAt: 1000,
  })
  assert.deepEqual((await Readable.from(writes()).toArray()).flat(), records)
  assert.deepEqual([fs.statSync(file).size, fs.statSync(file).mode & 0o777], [bytes, 0o600])
})

test('a file of format 1 is read, however its bytes arrive', async () => {
  const bytes = fs.readFileSync('test/ops/procedures/backup/format-1.backup')
  const snapshot = await opened(...[...bytes].map(byte => Buffer.of(byte)))
  assert.deepEqual([snapshot.cut, await stateOf(snapshot)], [cutAt(1000), { a: '1', c: '3' }])
})

test('a chain that 0.3.0 wrote is read, alone and beside a chain of the upgraded cluster', async () => {
  fs.cpSync('test/ops/procedures/backup/folder-0.3.0', dir, { recursive: true })
  assert.deepEqual(await stateAt(undefined), { b: '1' })
  const later = new ChainWriter(dir, { ...ORIGIN, identity: { id: 'a'.repeat(16), bornAt: 0 } })
  await fill(await later.next(), [put('b', '2')], 3000)
  const states = await Promise.all([1000, 2999, undefined].map(stateAt))
  assert.deepEqual(states, [{ a: '1', b: '1' }, { b: '1' }, { b: '2' }])
})

test('a file that ends at any earlier byte is refused as truncated', async () => {
  const bytes = await small()
  for (let end = 0; end < bytes.length; end++) {
    await assert.rejects(opened(bytes.subarray(0, end)), { code: 'backup-truncated' })
  }
})

test('a file with any changed byte, or with another backup appended, is refused as damaged', async () => {
  const bytes = await small()
  for (let at = bytes.indexOf('1'); at < bytes.length; at++) {
    await assert.rejects(opened(bytes.with(at, bytes[at] ^ 1)), { code: 'backup-damaged' })
  }
  await assert.rejects(opened(bytes, bytes), /data after the end mark/)
})

test('a file without one of its frames is refused', async () => {
  const bytes = await small()
  const after = start => start + 9 + bytes.readUInt32LE(start + 1) + 32
  const block = after(bytes.indexOf('\n') + 1)
  await assert.rejects(opened(bytes.subarray(0, block), bytes.subarray(after(block))), /checksum/)
})

test('newer backups and other files are refused with their cause', async () => {
  for (const [text, cause] of [
    ['shardglass backup 3\n', /format 3.*newer shardctl/],
    ['shardglass backup 2', { code: 'backup-truncated' }],
    ['shardglass backup 12\n', /format 12/],
    ['shardglass backup 1\r\n', /line endings/],
    ['{"key":"a","value":"1"}\n', /shardctl import/],
    ['\x1f\x8b\x08', /gzip/],
    ['', /is empty/],
  ]) {
    await assert.rejects(opened(Buffer.from(text, 'latin1')), cause)
  }
})

test('an unfinished backup does not replace the one before', async () => {
  const before = await small()
  const writer = await BackupWriter.toFile(file, ORIGIN)
  await writer.write([put('b', Buffer.alloc(300_000))])
  await writer.abort()
  assert.deepEqual([fs.readdirSync(dir), fs.readFileSync(file)], [['one.backup'], before])
})

test('a write that fails fails the backup', async () => {
  const full = new Writable({ write: (_, __, done) => done(new Error('no space')) })
  const writer = BackupWriter.toStream(
    full.on('error', () => undefined),
    ORIGIN,
  )
  await assert.rejects(writer.finish(cutAt(1)), /no space/)
})

test('a file that is replaced after it was verified gives no record', async () => {
  const snapshot = await openSnapshot(await writeBackup(file, [put('a', '1')]))
  await writeBackup(file, [put('a', '2')])
  await assert.rejects(snapshot.writes().next(), /was replaced/)
})

test('a folder gives the last cut that is not after the time, of any chain', async () => {
  const rescan = { type: 'rescan', shard: del('a').shard }
  await chain({ 1000: [put('a', '1'), put('b', '1')], 2000: [put('b', '2')], 4000: [rescan] })
  await chain({ 3000: [put('c', '3')], 5000: [del('c')] })
  await assert.rejects(stateAt(999), /earliest is of 1970-01-01T00:00:01.000Z/)
  const states = await Promise.all([1999, 2000, 3000, 4000, undefined].map(stateAt))
  assert.deepEqual(states, [{ a: '1', b: '1' }, { a: '1', b: '2' }, { c: '3' }, { b: '2' }, {}])
})

test('a chain with a missing file is usable only before it', async () => {
  await chain({ 1000: [put('a', '1')], 2000: [del('a')], 3000: [put('b', '1')] })
  const [{ files }] = await chainsIn(dir)
  fs.rmSync(files[1].path)
  await assert.rejects(stateAt(3000), /is missing.*intact up to --at 1970-01-01T00:00:01.000Z/)
  await assert.rejects(stateAt(2500), /is missing/)
  await assert.rejects(openSnapshot(files[2].path), /holds only changes/)
  assert.deepEqual(await stateAt(1000), { a: '1' })
})

test('pruning keeps every moment of the retention, and files of others', async () => {
  await chain({ 1000: [put('a', '1')], 2000: [] })
  await chain({ 3000: [put('a', '3')] })
  await (await new ChainWriter(dir, ORIGIN).next()).abort()
  const { path } = (await chainsIn(dir)).find(({ files }) => files.length === 2)
  fs.writeFileSync(join(path, 'notes.txt'), '')
  assert.equal(await pruneFolder(dir, { origin: ORIGIN, keepFromMs: 2999 }), 0)
  assert.equal(await pruneFolder(dir, { origin: ORIGIN, keepFromMs: Date.now() }), 1)
  assert.deepEqual([fs.readdirSync(path), await stateAt(3000)], [['notes.txt'], { a: '3' }])
})

test('rates are read with their units', () => {
  assert.deepEqual(['20MB', '512 KiB/s', '1.5', '2000b'].map(rateOf), [2e7, 524_288, 1.5e6, 2000])
  for (const text of ['', '0', '-1', 'fast', '5 Mbit']) assert.throws(() => rateOf(text), /--rate/)
})

test.run()
