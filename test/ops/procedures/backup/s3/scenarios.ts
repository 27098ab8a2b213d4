// Backups of a cluster into a bucket, under faults. They run on a fake and on SeaweedFS.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, renameSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { S3 } from '@aws-sdk/client-s3'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import { BackupWriter } from '../../../../../ops/procedures/backup/file-writer.ts'
import { ChainWriter, chainsIn } from '../../../../../ops/procedures/backup/folder.ts'
import { pruneFolder, removeAbandonedFiles } from '../../../../../ops/procedures/backup/pruning.ts'
import { S3Client } from '../../../../../ops/procedures/backup/s3/client.ts'
import { openSnapshot } from '../../../../../ops/procedures/backup/snapshot.ts'
import { storageOf } from '../../../../../ops/procedures/backup/storage/location.ts'
import { fill, ORIGIN, put, stateOf, writeBackup } from '../../../../support/backup-files.ts'
import { TestCluster, until } from '../../../../support/cluster/cluster.ts'
import { RunningShardctl } from '../../../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../../../support/cluster/shardctl.ts'
import { ShardctlProcess } from '../../../../support/cluster/shardctl-process.ts'
import {
  accessKeyOf,
  type Backend,
  BUCKET,
  KEYS,
  refusal,
  startFront,
  useEndpoint,
} from '../../../../support/s3/front.ts'

export const test = suite('backups in a bucket')

const PRIVATE = await generateIdentity()
const PUBLIC = await identityToRecipient(PRIVATE)
const reading = { identities: [PRIVATE] }
const MEGABYTE = randomBytes(2 ** 20)
/** More than one part. */
const LARGE = Array.from({ length: 17 }, (_, index) => put(`large${index}`, MEGABYTE))
const SMALL_CLUSTER = { groups: [1], shardmasters: 1, shardmasterFlags: ['--shards', '4'] }
const PERMISSION = process.allowedNodeEnvironmentFlags.has('--permission')
  ? '--permission'
  : '--experimental-permission'
const NETWORK = process.allowedNodeEnvironmentFlags.has('--allow-net') ? '--allow-net' : ''
/** With these options Node refuses to write any file, like a read-only root without /tmp. */
const READ_ONLY = `${PERMISSION} --allow-fs-read=* ${NETWORK}`

let front: Awaited<ReturnType<typeof startFront>>
let client: S3Client
let cluster: TestCluster
let folder = ''
let file = ''
let longChain = 0
const jobs = []

/** Makes `test` run on this backend, whose listings have `pageKeys` entries per page. */
export function useBackend(backend: Backend, pageKeys: number): void {
  longChain = pageKeys + 3
  test.before(async () => {
    front = await startFront(backend)
    useEndpoint(front.url)
    client = new S3Client(process.env)
    cluster = await TestCluster.start(SMALL_CLUSTER)
  })
}

test.before.each(async () => {
  folder = `s3://${BUCKET}/${randomBytes(4).toString('hex')}`
  file = `${folder}/nightly.backup`
  await cluster.clerk().put('k', 'live')
})
test.after.each(async () => {
  front.fault = null
  await Promise.all(jobs.splice(0).map(job => job.kill('SIGTERM')))
})
test.after(() => cluster.stop().finally(front.stop))

const env = more => ({ ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60', ...more })
const namesIn = async path => (await storageOf(path).list(path)).map(({ name }) => name).sort()
const restored = async (path, at?) => (await stateOf(await openSnapshot(path, { at, reading }))).k
const putText = (path, text) => client.send('PutObject', path, { Body: Buffer.from(text) })
const isCommit = ({ url, headers }) =>
  !url.pathname.includes('.probe-') && Boolean(headers['if-match'] ?? headers['if-none-match'])

async function run(expectedCode, args, more = {}) {
  const { code, out, err } = await runShardctl(args, env(more))
  assert.equal(code, expectedCode, err)
  return `${err}${out}`
}

async function hasUploads() {
  const s3 = new S3({ region: 'us-east-1', endpoint: front.url })
  const { Uploads = [] } = await s3.listMultipartUploads({ Bucket: BUCKET })
  return Uploads.some(({ Key }) => Key.includes(folder.slice(-8)))
}

async function follow(flags = [], more = {}, Runner = RunningShardctl) {
  const job = new Runner(
    ['backup', '--json', '--follow', folder, '--every', '100ms', ...flags],
    env(more),
  )
  jobs.push(job)
  await until('the first cut', () => job.results.length > 0 || job.err.includes('"code"'))
  assert.ok(job.results.length > 0, job.err)
  return job
}

/** Writes the key, and resolves to the time of a cut of the job that has it. */
async function backedUp(job, value) {
  await cluster.clerk().put('k', value)
  let at = 0
  await until(`${value} is backed up`, async () => {
    at = Date.parse(job.results.at(-1).at)
    return (await restored(folder, at)) === value
  })
  return at
}

/** `cuts`: time → records. */
async function chain(cuts, { origin = ORIGIN, recipients = [] } = {}) {
  const writer = new ChainWriter(folder, origin, { recipients })
  for (const [at, records] of Object.entries(cuts)) await fill(await writer.next(), records, +at)
  await writer.close()
  return writer.path
}

test('an object with an odd name is written, replaced, checked and restored', async () => {
  const odd = `${folder}/a b+c&d=%41 (é)/#1.backup`
  await run(0, ['backup', odd])
  await cluster.clerk().put('k', 'second')
  await run(0, ['backup', odd])
  assert.deepEqual(await namesIn(odd.slice(0, odd.lastIndexOf('/'))), ['#1.backup'])
  assert.match(await run(0, ['backup', 'check', odd]), /^ok/)
  await cluster.clerk().put('k', 'third')
  await run(0, ['restore', odd, '--prefix', 'k', '--yes'])
  assert.match(await run(0, ['get', 'k']), /^second/)
  assert.equal(await hasUploads(), false)
})

test('an encrypted --follow restores an earlier moment and the tokens into a new cluster', async () => {
  await run(0, ['token', 'create', 'app', '--role', 'reader'])
  const job = await follow(['--encrypt-to', PUBLIC])
  const at = new Date(await backedUp(job, 'wanted')).toISOString()
  await backedUp(job, 'later')
  assert.equal(await job.kill('SIGTERM'), 0, job.err)
  assert.doesNotMatch(job.err, /warning/)
  assert.match(await run(0, ['backup', 'check', `${folder}/`]), /encrypted/)
  const fresh = await TestCluster.start(SMALL_CLUSTER)
  try {
    const key = join(fresh.folder, 'backup.key')
    writeFileSync(key, PRIVATE, { mode: 0o600 })
    await run(0, ['restore', folder, '--at', at, '--identity', key], fresh.shardctlEnv)
    assert.match(await run(0, ['get', 'k'], fresh.shardctlEnv), /^wanted/)
    assert.match(await run(0, ['token', 'list'], fresh.shardctlEnv), /app/)
  } finally {
    await fresh.stop()
  }
})

test("what is no backup stays, and another cluster's backup is kept", async () => {
  await putText(file, 'some notes, and no backup')
  assert.match(await run(2, ['backup', file]), /is not a backup/)
  assert.match(await run(2, ['backup', folder]), /is a directory/)
  assert.match(await run(2, ['backup', '--follow', file]), /is a file/)
  await putText(file, '')
  await writeBackup(file, [put('k', 'old')])
  const [, kept] = /another cluster.*kept as (\S+)/.exec(await run(0, ['backup', file]))
  assert.deepEqual([await restored(kept), await restored(file)], ['old', 'live'])
  await writeBackup(file, [])
  assert.ok((await run(4, ['restore', file, '--dry-run'])).includes(`kept as ${kept}`))
})

test('of two writers of one object, the later one fails and replaces nothing', async () => {
  for (const [round, records] of [[], [], LARGE].entries()) {
    const slow = await BackupWriter.toFile(file, ORIGIN)
    await writeBackup(file, [put('k', `fast ${round}`)])
    await assert.rejects(fill(slow, records, 1000), /another process has changed/)
    await slow.abort()
    assert.equal(await restored(file), `fast ${round}`)
  }
  assert.equal(await hasUploads(), false)
})

test('a backup that arrives after the overwrite checks is not replaced', async () => {
  await run(0, ['backup', file])
  front.fault = async call => {
    if (!isCommit(call)) return
    front.fault = null
    await writeBackup(file, [put('k', 'irreplaceable')])
  }
  assert.match(await run(4, ['backup', file]), /another process has changed/)
  assert.equal(await restored(file), 'irreplaceable')
})

test('an upload that is lost at its completion is made again', async () => {
  for (const { key, value } of LARGE) await cluster.clerk().put(key, value)
  const lost = new Set()
  front.fault = call => {
    if (call.method !== 'POST' || !isCommit(call)) return
    if (lost.size === 0) lost.add(call.url.search)
    return lost.has(call.url.search) && refusal(409, 'ConditionalRequestConflict')
  }
  const said = await run(0, ['backup', file])
  for (const { key } of LARGE) await cluster.clerk().delete(key)
  assert.match(said, /ConditionalRequestConflict; the backup begins again/)
  assert.deepEqual([await restored(file), await hasUploads()], ['live', false])
})

test('a 503 and a lost response of every write, and broken downloads, lose nothing', async () => {
  const attempts = new Map()
  front.fault = async (call, backend) => {
    const name = `${call.method} ${call.url} ${call.headers['content-md5']}`
    const attempt = attempts.set(name, (attempts.get(name) ?? 0) + 1).get(name)
    const isCompletion = call.method === 'POST' && isCommit(call)
    if (attempt === 1)
      return isCompletion ? refusal(200, 'InternalError') : refusal(503, 'SlowDown')
    const answer = await backend(call)
    if (attempt === 2) return 'lost'
    return answer.body?.length > 9e6 ? { ...answer, cutAt: 9e6 } : answer
  }
  for (const value of ['created', 'replaced']) await writeBackup(file, [put('k', value)])
  assert.equal(await restored(file), 'replaced')
  const path = await chain(
    { 1000: [...LARGE, put('k', 'full')], 2000: [put('k', 'changed')] },
    { recipients: [PUBLIC] },
  )
  assert.equal(await restored(folder), 'changed')
  front.fault = null
  const names = await namesIn(path)
  assert.deepEqual(names, [
    '00000000-19700101T000001.000Z.cut',
    '00000000.backup',
    '00000001-19700101T000002.000Z.backup',
  ])
  const copy = mkdtempSync(join(cluster.folder, 'copy-'))
  for (const name of names)
    await writeFile(join(copy, name), storageOf(path).read(`${path}/${name}`))
  await run(0, ['backup', 'check', copy])
  await chain({ 3000: [put('k', 'next')] })
  await pruneFolder(folder, { origin: ORIGIN, keepFromMs: 9000 })
  assert.deepEqual(await namesIn(path), [])
})

const isDelete = ({ method, url }) => method === 'DELETE' || url.searchParams.has('delete')
const isFullBackup = call => isCommit(call) && call.url.pathname.includes('/00000000-')
const fullBackupsOf = job => job.results.filter(({ isFull }) => isFull).length
const recorded = async name =>
  JSON.parse(await run(0, ['backup', 'jobs', '--json'])).jobs.find(job => job.name === name)

/** Failures that pass: what each does to a request. */
const OUTAGES = {
  'a 503': call => isCommit(call) && refusal(503, 'SlowDown'),
  'a full server': call => isCommit(call) && refusal(507, 'XMinioStorageFull'),
  'a server that is away': () => 'lost',
  "a proxy's own 404": () => ({ status: 404, body: 'page not found' }),
  'writes whose responses are lost': async (call, backend) => {
    await backend(call)
    return 'lost'
  },
}

test('--follow outlasts each outage in the same chain, and records no backup meanwhile', async () => {
  const job = await follow(['--job', 'outage'], { AWS_MAX_ATTEMPTS: '1' })
  await until('the job is recorded', async () => Boolean((await recorded('outage'))?.restorable))
  for (const [what, fault] of Object.entries(OUTAGES)) {
    job.err = ''
    front.fault = fault
    await cluster.clerk().put('k', what)
    await until(`${what} is reported`, () => job.err.includes('"retrying"'))
    assert.ok((await recorded('outage')).restorable.to <= job.results.at(-1).at)
    front.fault = null
    await backedUp(job, what)
  }
  assert.equal(fullBackupsOf(job), 1)
  await run(0, ['backup', 'check', folder])
})

test('a --follow that is stopped in an outage names its last cut', async () => {
  const job = await follow(['--timeout', '10'], { AWS_MAX_ATTEMPTS: '1' })
  front.fault = OUTAGES['a 503']
  await cluster.clerk().put('k', 'unsaved')
  await until('the outage is reported', () => job.err.includes('"retrying"'))
  await until('a second signal ends it', () => Promise.race([job.kill('SIGTERM'), false]))
  assert.equal(await job.code, 3)
  assert.ok(job.err.includes(`changes after ${job.results.at(-1).at} are not backed up`), job.err)
})

for (const [what, isDenied, warning] of [
  ['deletes are denied', isDelete, /outdated chains are not deleted.*AccessDenied/],
  ['the next full backup fails', isFullBackup, /next full backup has failed.*AccessDenied/],
]) {
  test(`while ${what}, cuts continue and the cluster has a finding`, async () => {
    const job = await follow(['--job', 'kept', '--full-every', '500ms', '--keep', '100ms'])
    front.fault = call => isDenied(call) && refusal(403, 'AccessDenied')
    await until('the warning', () => warning.test(job.err))
    await until('the cluster knows', async () => (await recorded('kept'))?.isHousekeepingFailing)
    await backedUp(job, 'saved')
    const { out } = await runShardctl(['health'], env())
    assert.match(`${out}`, /Backup job kept cannot delete old chains or begin a new one/)
    front.fault = null
    await until('it is over', async () => !(await recorded('kept')).isHousekeepingFailing)
    assert.equal(await job.kill('SIGTERM'), 0, job.err)
  })
}

test('--follow starts in a bucket that denies deletes and overwrites, and --keep forever prunes nothing', async () => {
  const written = new Set()
  front.fault = async (call, backend) => {
    const { method, url } = call
    if (isDelete(call) || (method === 'PUT' && written.has(url.href)))
      return refusal(403, 'AccessDenied')
    if (method === 'PUT') written.add(url.href)
    return isFullBackup(call) && Promise.resolve(backend(call)).then(() => 'lost')
  }
  for (const keep of ['100ms', '100ms', '100ms', 'forever']) {
    const job = await follow(['--keep', keep])
    await backedUp(job, `kept ${written.size}`)
    assert.equal(await job.kill('SIGTERM'), 0, job.err)
    if (keep === 'forever') assert.doesNotMatch(job.err, /outdated chains/)
  }
  assert.equal((await chainsIn(folder)).length, 4)
})

test('an outage does not make a restore choose an older cut', async () => {
  await chain({ 1000: [put('k', 'old')] })
  const newest = await chain({ 2000: [put('k', 'new')] })
  front.fault = ({ url }) => url.pathname.includes(newest.slice(-8)) && refusal(503, 'SlowDown')
  assert.match(await run(3, ['restore', folder, '--dry-run'], { AWS_MAX_ATTEMPTS: '1' }), /503/)
})

test('a rotated credentials file is read again, however late, and expired variables end the job', async () => {
  const path = join(cluster.folder, 'credentials')
  const rotate = key => {
    writeFileSync(
      `${path}.new`,
      `[job]\r\naws_access_key_id = ${key}\r\naws_secret_access_key=${KEYS[key]}\n[default]\naws_access_key_id=other`,
    )
    renameSync(`${path}.new`, path)
  }
  const expire = key => {
    front.fault = call =>
      call.method === 'PUT' && accessKeyOf(call) === key && refusal(400, 'ExpiredToken')
  }
  rotate('first')
  const job = await follow([], {
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
    AWS_SHARED_CREDENTIALS_FILE: path,
    AWS_PROFILE: 'job',
  })
  rotate('second')
  expire('first')
  await backedUp(job, 'rotated')
  expire('second')
  await cluster.clerk().put('k', 'late')
  await until('it waits', () => /ExpiredToken: renew the credentials; retrying/.test(job.err))
  rotate('first')
  await backedUp(job, 'late')
  assert.deepEqual([await job.kill('SIGTERM'), fullBackupsOf(job)], [0, 1])
  const fixed = await follow()
  expire('first')
  await cluster.clerk().put('k', 'unsaved')
  assert.equal(await fixed.code, 4)
  assert.equal(await restored(folder), 'late')
})

test('a mistyped bucket, folder or access key is named, and creates nothing', async () => {
  for (const args of [['backup'], ['backup', '--follow'], ['backup', 'check'], ['restore']]) {
    assert.match(await run(4, [...args, 's3://bakcups/prod']), /NoSuchBucket/)
    assert.match(
      await run(4, [...args, file], { AWS_ACCESS_KEY_ID: 'frist' }),
      /check the access key/,
    )
  }
  assert.match(await run(2, ['restore', folder]), /does not exist/)
})

test('a chain of more objects than a page lists is restored and pruned whole', async () => {
  const path = await chain(
    Object.fromEntries(Array.from({ length: longChain }, (_, at) => [1000 + at, []])),
  )
  assert.equal((await openSnapshot(folder)).cut.at, 999 + longChain)
  await chain({ 3000: [put('k', 'next')] })
  assert.equal(await pruneFolder(folder, { origin: ORIGIN, keepFromMs: 9000 }), 1)
  assert.deepEqual([await namesIn(path), await restored(folder)], [[], 'next'])
})

test("pruning spares another cluster's chain, one being written, and one without a sound successor", async () => {
  const prune = () => pruneFolder(folder, { origin: ORIGIN, keepFromMs: 9000 })
  const foreign = await chain(
    { 500: [put('k', 'foreign')] },
    { origin: { ...ORIGIN, cluster: 'other' } },
  )
  const old = await chain({ 1000: [put('k', 'old')] })
  await chain({ 2000: [] })
  assert.equal(await prune(), 0)
  const damaged = await chain({ 3000: [put('k', 'damaged')], 3500: [] })
  await putText(`${damaged}/${(await namesIn(damaged))[0]}`, 'shardglass backup 1\n')
  assert.equal(await prune(), 0)
  await chain({ 4000: [put('k', 'new')] })
  await putText(`${old}/00000000.00000000-1.partial`, '')
  assert.deepEqual(
    [await removeAbandonedFiles(folder), await prune(), await restored(old)],
    [[], 2, 'old'],
  )
  front.fault = async (call, backend) => {
    const answer = await backend(call)
    return {
      ...answer,
      headers: { ...answer.headers, date: new Date(Date.now() + 7_200_000).toUTCString() },
    }
  }
  assert.deepEqual([await prune(), await namesIn(old), await restored(foreign)], [1, [], 'foreign'])
})

test('--follow replaces a deleted full backup, and --keep deletes outdated chains', async () => {
  const job = await follow()
  const [{ files }] = await chainsIn(folder)
  await storageOf(folder).remove([files[0].path])
  await cluster.clerk().put('k', 'again')
  await until('a new chain', () => job.results.filter(({ isFull }) => isFull).length === 2)
  await job.kill('SIGTERM')
  const pruning = await follow(['--full-every', '300ms', '--keep', '100ms'])
  await until('a deletion', () => pruning.err.includes('"files"'))
  assert.equal(await pruning.kill('SIGTERM'), 0, pruning.err)
  assert.equal(await restored(folder), 'again')
})

test('a second --follow with a clock a year ahead warns, and costs no restore point', async () => {
  const earlier = await follow()
  await earlier.kill('SIGTERM')
  const first = await follow()
  const NODE_OPTIONS = `${READ_ONLY} --import=data:text/javascript,Date.now=(now=>()=>now()+3e10)(Date.now)`
  const second = await follow([], { NODE_OPTIONS }, ShardctlProcess)
  for (const [index, job] of [first, second].entries()) await backedUp(job, `by ${index}`)
  for (const job of [first, second]) assert.equal(await job.kill('SIGTERM'), 0, job.err)
  assert.match(second.err, /ahead of the bucket's.*another process may be writing/s)
  for (const { at } of [earlier, first, second].flatMap(job => job.results)) {
    assert.ok(Date.parse(at) < Date.now() + 60_000)
    assert.equal((await openSnapshot(folder, { at: Date.parse(at) })).cut.at, Date.parse(at))
  }
})

test('the successor of a job that was killed in an upload cleans up and continues', async () => {
  await (await follow()).kill('SIGTERM')
  for (const { key, value } of LARGE) await cluster.clerk().put(key, value)
  const killed = new ShardctlProcess(
    ['backup', '--follow', folder, '--encrypt-to', PUBLIC],
    env({ NODE_OPTIONS: READ_ONLY }),
  )
  front.fault = call => isCommit(call) && killed.kill('SIGKILL').then(() => 'lost')
  assert.equal(await killed.code, null, killed.err)
  front.fault = null
  assert.deepEqual([await hasUploads(), await restored(folder)], [true, 'live'])
  for (const { key } of LARGE) await cluster.clerk().delete(key)
  await backedUp(await follow(), 'succeeded')
  assert.equal(await hasUploads(), false)
})

test('a quiet cluster causes no write in ten periods of --every', async () => {
  await cluster.clerk().put('lease', '', { ttlMs: 3_600_000 })
  const job = await follow()
  front.log.length = 0
  const end = performance.now() + 1_000
  while (performance.now() < end) await run(0, ['get', 'k'])
  assert.deepEqual(
    front.log.filter(line => !line.startsWith('GET')),
    [],
  )
  const quietAt = Date.now()
  await backedUp(job, 'changed')
  assert.equal(await restored(folder, quietAt), 'live')
})
