// Housekeeping that fails, in a process whose main job does not need it. backup-command.test.ts and
// s3/scenarios.ts have that of a continuous backup.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as z from 'zod'
import { LoginLink } from '../../dashboard/auth/login-link.ts'
import { Journal } from '../../dashboard/recorder/journal.ts'
import { AuditService } from '../../ops/archive/audit/service.ts'
import { ProtobufDecoder } from '../../ops/archive/otlp-protobuf.ts'
import { SegmentStore } from '../../ops/archive/segment-store.ts'
import { FILES } from '../../ops/machine/agent/folder.ts'
import { DerivedCredentials } from '../../ops/machine/agent/served/derived-credentials.ts'
import { Volume } from '../../ops/machine/agent/served/volume.ts'
import { secret } from '../../ops/machine/deploy/secret.ts'
import { SecretFolder } from '../../ops/machine/deploy/secret-folder.ts'
import { DiskMonitor } from '../../server/runtime/disk/disk-monitor.ts'
import { dropPart } from '../../server/runtime/store-copy/part-file.ts'
import { failCall } from '../support/failing-call.ts'
import { instanceSpan, protobufBody } from '../support/traces/archive-spans.ts'
import { until } from '../support/until.ts'

const test = suite('housekeeping that fails')
const DAY_MS = 86_400_000
const PLACE = { name: 'a', host: 'a', basePort: 4100, zone: '', bind: null }
const MACHINE = {
  ...PLACE,
  format: 1,
  cluster: 'one',
  shards: 1,
  isFilled: true,
  seeds: ['https://a:1'],
}
let folder: string
let mend = () => {}

test.before.each(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'housekeeping-'))
})
test.after.each(() => {
  mend()
  fs.rmSync(folder, { recursive: true })
})

function archive() {
  const clock = { ms: Date.UTC(2026, 10, 25) }
  const notes = []
  const limits = { sync: 'normal', bytesMax: 64 * 1024 ** 2, ageMsMax: DAY_MS }
  const store = new SegmentStore({
    folder,
    ...limits,
    nowMs: () => clock.ms,
    onNote: note => notes.push(note),
  })
  const add = slot => {
    const body = protobufBody([instanceSpan({ slot, startMicros: clock.ms * 1000 })])
    return store.store([new ProtobufDecoder().decode(body).spans])[0].stored
  }
  return { store, clock, notes, add }
}

test('the archive stores spans although it cannot delete an expired segment', () => {
  const { store, clock, notes, add } = archive()
  add(1)
  mend = failCall(fs, 'rmSync', 'EPERM')
  for (const days of [2, 2]) {
    clock.ms += days * DAY_MS
    store.maintain()
  }
  assert.equal(add(2), 1)
  assert.match(notes.join(), /cannot delete a segment.*EPERM/)
  store.close()
})

test('the archive starts although it cannot rename a damaged segment', () => {
  fs.writeFileSync(join(folder, 'spans-00000001.db'), 'no database'.repeat(100))
  mend = failCall(fs, 'renameSync', 'EPERM')
  const { store, notes, add } = archive()
  assert.equal(add(1), 1)
  assert.match(notes.join(), /ignoring a damaged segment/)
  store.close()
})

test('the dashboard records although it cannot delete its oldest file', async () => {
  const journal = new Journal({ folder, name: 'j', schema: z.number(), bytesMax: 1e6 })
  journal.append(DAY_MS, 1)
  await journal.flush(DAY_MS)
  mend = failCall(fs.promises, 'rm', 'EPERM')
  journal.append(999 * DAY_MS, 2)
  await journal.flush(999 * DAY_MS)
  assert.equal(typeof journal.problem, 'string')
  await journal.flush(999 * DAY_MS)
  assert.deepEqual(journal.load(998 * DAY_MS), [2])
})

test('a replica starts although it cannot delete an unfinished copy', async () => {
  const { emitWarning } = process
  const warnings = []
  process.emitWarning = warning => warnings.push(warning)
  mend = failCall(fs.promises, 'rm', 'EPERM')
  await dropPart({ storeDir: folder }).finally(() => Object.assign(process, { emitWarning }))
  assert.match(warnings.join(), /EPERM/)
})

test('a replica runs although it cannot grow its reserve file', async () => {
  const logged = []
  const monitor = new DiskMonitor({ dir: folder, log: (_, text) => logged.push(text) })
  mend = failCall(fs.promises, 'appendFile', 'EACCES')
  await monitor.grow(1)
  assert.deepEqual(logged, ['cannot grow the reserve file'])
})

test('a replica runs although it cannot measure its disk, and says so once', () => {
  const logged = []
  const monitor = new DiskMonitor({ dir: folder, log: (_, text) => logged.push(text) })
  mend = failCall(fs, 'statfsSync', 'EIO')
  for (const _ of [1, 2]) {
    monitor.start()
    monitor.stop()
  }
  assert.deepEqual(logged, ['cannot check the free space'])
})

test('the archive starts although it cannot rename unreadable audit results, and keeps them', () => {
  const file = join(folder, 'audit.json')
  fs.writeFileSync(file, 'newer')
  mend = failCall(fs, 'renameSync', 'EPERM', from => from === file)
  const audit = new AuditService(folder, () => {})
  audit.observe([])
  audit.close()
  assert.equal(fs.readFileSync(file, 'utf8'), 'newer')
  mend()
  audit.close()
  assert.equal(fs.readFileSync(`${file}.unreadable`, 'utf8'), 'newer')
})

test('the dashboard starts although it cannot write its login link', () => {
  const failures = []
  mend = failCall(fs, 'mkdirSync', 'EROFS')
  new LoginLink({
    url: '',
    file: join(folder, 'link'),
    onFailure: ({ code }) => failures.push(code),
  })
  assert.deepEqual(failures, ['EROFS'])
})

test('a machine starts although a file vanishes, or has a fixed mode', async () => {
  const volume = new Volume(folder)
  await volume.write({ [FILES.tlsCa]: '', [FILES.tlsKey]: '' })
  for (const code of ['ENOENT', 'EPERM']) {
    for (const file of [FILES.tlsCa, FILES.tlsKey]) fs.chmodSync(volume.at(file), 0o660)
    mend = failCall(fs, 'chmodSync', code, path => path === volume.at(FILES.tlsCa))
    volume.makePrivate()
    mend()
    assert.equal(fs.statSync(volume.at(FILES.tlsKey)).mode & 0o777, 0o600)
  }
})

for (const stage of ['waits for its cluster', 'is a member']) {
  test(`a machine that ${stage} starts on a full disk with a certificate that is due for renewal`, async () => {
    const admin = new SecretFolder(join(folder, 'admin'))
    await secret(['--out', join(folder, 'admin')])
    const volume = new Volume(join(folder, 'volume'))
    const start = async (secretFile = admin.at('secret')) => {
      const credentials = new DerivedCredentials(
        volume,
        { secretFile, aliases: [], host: 'a' },
        admin.read(),
      )
      await credentials.updateAtStart()
      return credentials
    }
    // The last block goes to the new key.
    const draft = volume.at(`${FILES.tlsCert}.new`)
    const fillDisk = () => fs.symlinkSync('/dev/full', draft)
    fillDisk()
    await assert.rejects(
      start(),
      error => /^ENOSPC/.test(error.message) && error.message.includes(draft),
    )
    fs.rmSync(draft)
    const first = await start()
    if (stage === 'is a member') await first.enter(MACHINE)
    const pair = () => [FILES.tlsCert, FILES.tlsKey].map(path => volume.read(path))
    const before = pair()
    const { now } = Date
    mend = () => Object.assign(Date, { now })
    fillDisk()
    Date.now = () => now() + 70 * DAY_MS
    const credentials = await start()
    const stop = credentials.follow({ log() {}, onReload: poll => setImmediate(poll) }, () => {})
    await until('the failure is reported', () => /ENOSPC/.test(credentials.problem)).finally(stop)
    assert.deepEqual(pair(), before)
    await secret(['--out', join(folder, 'other')])
    await assert.rejects(start(join(folder, 'other/cluster.secret')), /ENOSPC|not the secret/)
    Date.now = () => now() + 91 * DAY_MS
    await assert.rejects(start(), /ENOSPC/)
  })
}

test.run()
