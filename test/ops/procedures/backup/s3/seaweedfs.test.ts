import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { S3Client } from '../../../../../ops/procedures/backup/s3/client.ts'
import { statObject } from '../../../../../ops/procedures/backup/s3/reads.ts'
import { beginMultipart, putObject } from '../../../../../ops/procedures/backup/s3/writes.ts'
import { runShardctl } from '../../../../support/cluster/shardctl.ts'
import { BUCKET } from '../../../../support/s3/front.ts'
import { isolate, startSeaweedFs } from '../../../../support/s3/seaweedfs.ts'
import { test, useBackend } from './scenarios.ts'

isolate()
const server = await startSeaweedFs()
useBackend(server.backend, 1000)

test('a wrong secret key is refused', async () => {
  const { code, err } = await runShardctl(['backup', 'check', `s3://${BUCKET}`], {
    AWS_SECRET_ACCESS_KEY: 'wrong',
  })
  assert.equal(code, 4)
  assert.match(err, /check the secret key/)
})

test('of simultaneous conditional writes, whole or in parts, exactly one succeeds', async () => {
  const client = new S3Client({ ...process.env, AWS_ENDPOINT_URL: server.url })
  for (let round = 0; round < 12; round++) {
    const path = `s3://${BUCKET}/race/${round % 6}`
    const target = { path, replaces: (await statObject(client, path))?.etag ?? null }
    const commits = await Promise.all(
      [0, 1, 2, 3].map(async writer => {
        const body = Buffer.from(`${round} ${writer}`)
        if (writer < 2 * (round % 3)) return () => putObject(client, target, body)
        const multipart = await beginMultipart(client, target)
        await multipart.send(1, body)
        return multipart.complete
      }),
    )
    const results = await Promise.allSettled(commits.map(commit => commit()))
    assert.equal(results.filter(({ status }) => status === 'fulfilled').length, 1, `round ${round}`)
  }
})

test('memory does not grow with the backup', async () => {
  const env = { ...process.env, AWS_ENDPOINT_URL: server.url }
  const peaks = []
  for (const size of [100, 400]) {
    const args = [
      '--import',
      'tsx',
      'test/support/s3/memory-probe.ts',
      `s3://${BUCKET}/large`,
      `${size}`,
    ]
    const { stored, peak } = JSON.parse(
      (await promisify(execFile)(process.execPath, args, { env })).stdout,
    )
    console.log(`\nMEASURED: peak memory for a backup of ${stored} MiB: ${peak} MiB`)
    assert.ok(stored >= size)
    peaks.push(peak)
  }
  assert.ok(peaks[1] - peaks[0] < 100, `${peaks}`)
})

test.run()
