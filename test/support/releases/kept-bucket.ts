// The bucket in a release's data: the objects that its shardctl wrote, with their metadata.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fakeS3 } from '../s3/fake.ts'
import { type Backend, BUCKET, startFront, useEndpoint } from '../s3/front.ts'

export const IN_BUCKET = {
  file: `s3://${BUCKET}/single.backup`,
  followed: `s3://${BUCKET}/followed`,
}
const FILE = 'bucket.json'

export type KeptBucket = Awaited<ReturnType<typeof startBucket>>

/** Starts an empty bucket, which this process and its later children use. */
export async function startBucket() {
  const backend = fakeS3()
  const front = await startFront(backend)
  useEndpoint(front.url)

  const objects = async () => {
    const targets = front.log.map(line => new URL(line.split(' ')[1], front.url).pathname)
    const found = []
    for (const path of new Set(targets.filter(one => one.startsWith(`/${BUCKET}/`)))) {
      if (path === `/${BUCKET}/`) continue
      const { status, headers, body } = await call(backend, 'GET', path)
      if (status === 200) found.push({ path, headers, body })
    }
    return found
  }

  return {
    stop: front.stop,
    paths: async () => (await objects()).map(({ path }) => path),
    async save(folder: string): Promise<void> {
      const all = (await objects()).map(one => ({ ...one, body: one.body.toString('base64') }))
      writeFileSync(join(folder, FILE), JSON.stringify(all))
    },
    async load(folder: string): Promise<void> {
      for (const { path, headers, body } of JSON.parse(readFileSync(join(folder, FILE), 'utf8'))) {
        const { status } = await call(backend, 'PUT', path, headers, Buffer.from(body, 'base64'))
        assert.equal(status, 200, path)
      }
    },
  }
}

/** Goes past the front, so it is not in its log. */
function call(backend: Backend, method: string, path: string, more = {}, body = Buffer.alloc(0)) {
  const date = new Date(Date.now()).toISOString().replace(/[-:]|\.\d+/g, '')
  const headers = { ...more, authorization: 'Credential=first', 'x-amz-date': date }
  return backend({ method, url: new URL(path, 'http://bucket'), headers, body })
}
