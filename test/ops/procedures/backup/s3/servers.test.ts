// Every use of a bucket, on each kind of server.

import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import { BucketStorage } from '../../../../../ops/procedures/backup/s3/bucket-storage.ts'
import { S3Client } from '../../../../../ops/procedures/backup/s3/client.ts'
import { NO_RETRY } from '../../../../../ops/procedures/backup/sink.ts'
import { cutAt } from '../../../../support/backup-files.ts'
import { fakeS3 } from '../../../../support/s3/fake.ts'
import { refusal, startFront, useEndpoint } from '../../../../support/s3/front.ts'
import { SERVERS } from '../../../../support/s3/servers.ts'

const test = suite('kinds of S3 servers')
const PART_BYTES = 16
const PADDING = { whole: Buffer.alloc(0), multipart: Buffer.alloc(PART_BYTES) }
const front = await startFront(fakeS3())
useEndpoint(front.url)
test.after(front.stop)

let folders = 0

async function bucketWith(fault) {
  front.fault = fault
  const storage = new BucketStorage(new S3Client(process.env), PART_BYTES)
  const folder = `s3://backups/${++folders}`
  const warnings = []
  await storage.prepareWrites(`${folder}/`, { onWarning: warning => warnings.push(warning) })
  const paths = async () => (await storage.list(folder)).map(({ name }) => `${folder}/${name}`)
  return { storage, folder, warnings, paths }
}

async function write(sink, content, kind = 'whole') {
  await sink.write(Buffer.concat([Buffer.from(content), PADDING[kind]]))
  await sink.commit(cutAt(1000)).finally(sink.discard)
}

async function writeChain({ storage, folder }) {
  const chain = storage.openChain(folder, NO_RETRY)
  for (const sequence of [0, 1, 2]) await write(await chain.create(sequence), 'cut')
  await chain.close()
}

for (const [name, { fault, enforces }] of Object.entries(SERVERS)) {
  test(`a server that ${name} takes a chain, and deletes it`, async () => {
    const bucket = await bucketWith(fault)
    await writeChain(bucket)
    const paths = await bucket.paths()
    assert.equal(paths.length, 3)
    await bucket.storage.remove([`${bucket.folder}/missing`, ...paths])
    assert.deepEqual([await bucket.paths(), bucket.warnings], [[], []])
  })

  for (const kind of ['whole', 'multipart']) {
    test(`a server that ${name} replaces only the examined object (${kind})`, async () => {
      const { storage, folder, warnings, paths } = await bucketWith(fault)
      const path = `${folder}/nightly`
      const late = await storage.create(path)
      await write(await storage.create(path), 'first')
      await assert.rejects(write(late, 'late', kind), /another process has changed/)
      assert.deepEqual([await text(storage.read(path)), warnings], ['first', []])
      await write(await storage.create(path), 'second', kind)
      assert.equal((await storage.stat(path)).bytes, 6 + PADDING[kind].length)
      assert.deepEqual(await paths(), [path])
      if (!enforces.includes(kind))
        return assert.match(warnings.join(), /does not enforce If-Match/)
      assert.deepEqual(warnings, [])
      front.fault = async (call, backend) => {
        if (call.url.pathname.endsWith('/nightly') && call.headers['if-match']) {
          front.fault = fault
          await write(await storage.create(path), 'rival')
        }
        return fault(call, backend)
      }
      await assert.rejects(write(await storage.create(path), 'third', kind), /another process/)
      assert.equal(await text(storage.read(path)), 'rival')
    })
  }
}

test('a versioned bucket gets one warning that deleting frees nothing', async () => {
  const bucket = await bucketWith(async (call, backend) => {
    if (call.method === 'DELETE')
      return { ...(await backend(call)), headers: { 'x-amz-delete-marker': 'true' } }
  })
  await writeChain(bucket)
  for (const path of await bucket.paths()) await bucket.storage.remove([path])
  assert.match(bucket.warnings.join('\n'), /^the bucket is versioned.*noncurrent versions$/)
})

test('a chain whose newest file is still locked loses none of its files', async () => {
  const bucket = await bucketWith(null)
  await writeChain(bucket)
  const paths = await bucket.paths()
  front.fault = async (call, backend) => {
    if (call.method === 'GET') return
    if (call.method === 'POST') await backend(call)
    return refusal(403, 'AccessDenied')
  }
  await assert.rejects(bucket.storage.remove(paths.toReversed()), /cannot delete/)
  assert.deepEqual(await bucket.paths(), paths)
})

test.run()
