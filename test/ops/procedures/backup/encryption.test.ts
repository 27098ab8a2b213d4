import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import * as age from 'age-encryption'
import { suite } from 'uvu'
import { summaryIn, withSummary } from '../../../../ops/procedures/backup/encryption/envelope.ts'
import { identitiesOf, recipientsOf } from '../../../../ops/procedures/backup/encryption/keys.ts'
import { readBackup } from '../../../../ops/procedures/backup/file-reader.ts'
import { BackupWriter } from '../../../../ops/procedures/backup/file-writer.ts'
import { ChainWriter, chainsIn } from '../../../../ops/procedures/backup/folder.ts'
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
import { sized } from '../../../support/size.ts'

const test = suite('encrypted backups')
let dir = ''
let file = ''
test.before.each(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'backup-encryption-'))
  file = join(dir, 'one.backup')
})
test.after.each(() => fs.rmSync(dir, { recursive: true }))

const [KEY, OTHER_KEY] = [await age.generateX25519Identity(), await age.generateX25519Identity()]
const PUBLIC = await age.identityToRecipient(KEY)
const WITH_KEY = { identities: [KEY] }
const WITHOUT_KEY = { acceptsSummary: true }
const LARGE = randomBytes(700_000)
const RECORDS = [put('secret-key', 'secret-value'), put('large', LARGE)]
const STATE = { 'secret-key': 'secret-value', large: LARGE.toString('latin1') }

const opened = (reading, ...chunks) =>
  verify([{ name: 'x', reading, read: () => Readable.from(chunks) }])
const ageHeaderOf = bytes => bytes.toString('latin1', 0, bytes.indexOf('\n--- ') + 49)

async function toFile(records, recipients = [PUBLIC]) {
  const written = await fill(await BackupWriter.toFile(file, ORIGIN, { recipients }), records, 1000)
  return { written, bytes: fs.readFileSync(file) }
}

async function toPipe(records, recipients = [PUBLIC]) {
  const pipe = new PassThrough()
  const reading = buffer(pipe)
  const written = await fill(BackupWriter.toStream(pipe, ORIGIN, { recipients }), records, 1000)
  pipe.end()
  return { written, bytes: await reading }
}

function saved(name, content) {
  fs.writeFileSync(join(dir, name), content)
  return join(dir, name)
}

for (const write of [toFile, toPipe]) {
  test(`${write.name}: only the records and the shards' clocks need the key`, async () => {
    const { written, bytes } = await write(RECORDS)
    const { writes, tokens, laterTokens, ...facts } = await opened(WITH_KEY, bytes)
    assert.deepEqual(await stateOf({ writes }), STATE)
    assert.deepEqual(
      [facts.id, facts.origin, facts.cut, facts.records, facts.bytes, written.bytes],
      [written.checksum, ORIGIN, cutAt(1000), 2, bytes.length, bytes.length],
    )
    const {
      writes: locked,
      tokens: _tokens,
      laterTokens: _later,
      ...outline
    } = await opened(WITHOUT_KEY, bytes)
    const unread = { keyRecords: null, inventory: { hasNativeKeys: false, keyspaces: [] } }
    assert.deepEqual(outline, { ...facts, ...unread, cut: { ...facts.cut, times: [] } })
    await assert.rejects(locked().next(), { code: 'backup-encrypted' })
    assert.ok(!bytes.includes(LARGE.subarray(1000, 1032)))
  })

  test(`${write.name}: age -d opens it with each key of age-keygen, and yields an ordinary backup`, async () => {
    if (spawnSync('age', ['--version']).error) return console.log('SKIPPED: age is not installed')
    const keys = ['a', 'b'].map(name => saved(name, execFileSync('age-keygen', { stdio: 'pipe' })))
    const publics = keys.map(key => `${execFileSync('age-keygen', ['-y', key])}`)
    const { written, bytes } = await write(RECORDS, await recipientsOf(publics))
    for (const key of keys) {
      const plain = await opened({}, execFileSync('age', ['-d', '-i', key], { input: bytes }))
      assert.deepEqual([plain.id, await stateOf(plain)], [written.checksum, STATE])
      const identities = await identitiesOf([key])
      assert.deepEqual(await stateOf(await opened({ identities }, bytes)), STATE)
    }
  })
}

test('a backup that age itself has encrypted opens with the key, and says nothing without', async () => {
  if (spawnSync('age', ['--version']).error) return console.log('SKIPPED: age is not installed')
  const bytes = execFileSync('age', ['-r', PUBLIC, await writeBackup(file, RECORDS)])
  assert.deepEqual(await stateOf(await opened(WITH_KEY, bytes)), STATE)
  await assert.rejects(opened(WITHOUT_KEY, bytes), /not by shardctl.*--identity/)
  await assert.rejects(opened(WITH_KEY, bytes.subarray(0, -1)), { code: 'backup-damaged' })
  await assert.rejects(opened({}, execFileSync('age', ['-a', '-r', PUBLIC, file])), /age -d/)
})

test('a post-quantum key works', async () => {
  const key = await age.generateHybridIdentity()
  const { bytes } = await toFile(RECORDS, await recipientsOf([await age.identityToRecipient(key)]))
  const identities = await identitiesOf([saved('keys', `${KEY}\n${key}`)])
  assert.deepEqual(await stateOf(await opened({ identities }, bytes)), STATE)
})

test('without its key an encrypted backup is refused, and never read as an empty one', async () => {
  const { bytes } = await toFile(RECORDS)
  await assert.rejects(opened({}, bytes), /is encrypted: give the private key with --identity/)
  await assert.rejects(opened({ identities: [OTHER_KEY] }, bytes), /encrypted to other keys/)
})

test('the clear text lacks the random id, without which no checksum confirms a guess', async () => {
  const { bytes } = await toFile(RECORDS)
  const [{ header }] = await Readable.from(
    readBackup(Readable.from([bytes]), 'x', WITH_KEY),
  ).toArray()
  assert.match(header.id, /^[\da-f-]{36}$/)
  assert.ok(!summaryIn(ageHeaderOf(bytes)).includes(header.id))
})

test('truncation and damage are found without the key, except in the MAC', async () => {
  const { bytes } = await toFile([put('a', '1')])
  const macEnd = ageHeaderOf(bytes).length - 1
  const isRefusal = error => error.name === 'BackupError'
  for (let at = 0; at < bytes.length; at += sized(5, 1)) {
    const [short, changed] = [bytes.subarray(0, at), bytes.with(at, bytes[at] ^ 4)]
    const isInMac = at >= macEnd - 43 && at < macEnd
    await assert.rejects(opened(WITHOUT_KEY, short), { code: 'backup-truncated' })
    if (!isInMac) await assert.rejects(opened(WITHOUT_KEY, changed), isRefusal, `byte ${at}`)
    if (!isInMac && at % 50 !== 0) continue
    await assert.rejects(opened(WITH_KEY, short), { code: 'backup-truncated' })
    await assert.rejects(opened(WITH_KEY, changed), isRefusal, `byte ${at}`)
  }
})

test('a summary that does not describe the content is refused', async () => {
  const { bytes } = await toFile(RECORDS)
  const header = ageHeaderOf(bytes)
  const decrypter = new age.Decrypter()
  decrypter.addIdentity(KEY)
  const fileKey = await decrypter.decryptHeader(Buffer.from(header))
  const wrong = withSummary(header, { ...JSON.parse(summaryIn(header)), records: 3 }, fileKey)
  await assert.rejects(opened(WITH_KEY, wrong, bytes.subarray(header.length)), /another backup/)
})

test('bytes after a backup are ignored with a warning, unless they are another backup or very many', async () => {
  const plain = fs.readFileSync(await writeBackup(file, RECORDS))
  const { bytes } = await toFile(RECORDS)
  const note = Buffer.from('backed up the cluster\n')
  for (const [whole, reading] of [
    [plain, {}],
    [bytes, WITH_KEY],
    [bytes, WITHOUT_KEY],
  ]) {
    const warnings = []
    const found = await opened({ ...reading, onWarning: text => warnings.push(text) }, whole, note)
    assert.deepEqual([found.records, found.bytes, warnings.length], [2, whole.length, 1])
    assert.match(warnings[0], /followed by 22 bytes/)
    await assert.rejects(opened(reading, whole, note, whole), /another backup was appended/)
    await assert.rejects(opened(reading, whole, Buffer.alloc(2 ** 20 + 1)), /more than 1 MiB/)
  }
})

test('an encrypted chain restores to each cut, and a gap in it is found without the key', async () => {
  const writer = new ChainWriter(dir, ORIGIN, { recipients: [PUBLIC] })
  const cuts = { 1000: [put('a', '1')], 2000: [del('a')], 3000: [put('b', '1')] }
  for (const [at, records] of Object.entries(cuts)) await fill(await writer.next(), records, +at)
  const stateAt = async at => stateOf(await openSnapshot(dir, { at, reading: WITH_KEY }))
  assert.deepEqual(await Promise.all([1000, 2000, 3000].map(stateAt)), [{ a: '1' }, {}, { b: '1' }])
  assert.equal((await openSnapshot(dir, { reading: WITHOUT_KEY })).records, 3)
  fs.rmSync((await chainsIn(dir))[0].files[1].path)
  await assert.rejects(openSnapshot(dir, { reading: WITHOUT_KEY }), /is missing/)
})

test('a slow sink holds back the writer, and a slow consumer the reader', async () => {
  const megabytes = Array.from({ length: sized(7, 12) }, (_, index) =>
    put(`k${index}`, randomBytes(2 ** 20)),
  )
  let stored = 0
  const write = bytes => {
    stored += bytes.length
    return new Promise(setImmediate)
  }
  const nothing = async () => undefined
  const sink = { write, rewriteStart: nothing, commit: nothing, discard: nothing }
  const writer = new BackupWriter(sink, ORIGIN, { recipients: [PUBLIC] })
  for (const [index, record] of megabytes.entries()) {
    await writer.write([record])
    assert.ok(stored > (index - 4) * 2 ** 20, `${stored} bytes stored at record ${index}`)
  }
  await writer.abort()
  await toFile(megabytes)
  const source = fs.createReadStream(file)
  let consumed = 0
  for await (const { bytes } of readBackup(source, 'x', WITH_KEY)) {
    consumed += bytes
    for (let turn = 0; turn < 200; turn++) await new Promise(setImmediate)
    assert.ok(source.bytesRead < consumed + 2 ** 21, `${source.bytesRead} read at ${consumed}`)
  }
})

test('a sink that fails at any write fails the backup, and an aborted one leaves no file', async () => {
  for (const failing of [1, 2, 5, 13]) {
    let writes = 0
    const write = async () => assert.notEqual(++writes, failing, 'no space')
    const sink = { write, rewriteStart: write, commit: assert.fail, discard: async () => undefined }
    const writer = new BackupWriter(sink, ORIGIN, { recipients: [PUBLIC] })
    await assert.rejects(fill(writer, RECORDS, 1000), /no space/)
    await writer.abort()
  }
  const writer = await BackupWriter.toFile(file, ORIGIN, { recipients: [PUBLIC] })
  await writer.write(RECORDS)
  await writer.write([])
  const partial = fs.readFileSync(join(dir, fs.readdirSync(dir)[0]))
  await assert.rejects(opened(WITHOUT_KEY, partial), { code: 'backup-truncated' })
  await writer.abort()
  assert.deepEqual(fs.readdirSync(dir), [])
})

test('keys are read as people give them', async () => {
  const other = await age.identityToRecipient(OTHER_KEY)
  const list = saved('team.txt', `\ufeff# Ada\r\n${PUBLIC}\r\n\r\n  ${other}  \r\n`)
  for (const values of [[list], [`${PUBLIC}, ${other},`], [`${PUBLIC}\n`, other, PUBLIC]]) {
    assert.deepEqual(await recipientsOf(values), [PUBLIC, other])
  }
  const utf16 = saved('key', Buffer.from(`\ufeff# created\r\n${KEY}\r\n`, 'utf16le'))
  assert.deepEqual(await identitiesOf([utf16]), [KEY])
})

test('a wrong key is refused with its cause, and a private one is never repeated', async () => {
  for (const [read, value, cause] of [
    [recipientsOf, '', /is empty/],
    [recipientsOf, KEY, /is a private key/],
    [recipientsOf, `${PUBLIC},${KEY}`, /is a private key/],
    [recipientsOf, saved('private', `# comment\n${KEY}`), /line 2 of .* is a private key/],
    [recipientsOf, PUBLIC.slice(0, -1), /not a valid age public key/],
    [recipientsOf, 'ssh-ed25519 AAAAC3Nz ada@example', /SSH keys/],
    [recipientsOf, saved('comments', '# nobody\n'), /has no key/],
    [recipientsOf, join(dir, 'absent'), /does not exist/],
    [identitiesOf, KEY, /takes a file/],
    [identitiesOf, saved('public', PUBLIC), /is a public key/],
    [identitiesOf, saved('short', KEY.slice(0, -1)), /not a valid age private key/],
    [identitiesOf, saved('locked', 'age-encryption.org/v1\n-> scrypt\0'), /age -d/],
  ]) {
    const error = await read([value]).then(assert.fail, failure => failure)
    assert.ok(error instanceof RangeError && !error.message.includes(KEY.slice(20, 40)))
    assert.match(error.message, cause)
  }
})

test.run()
