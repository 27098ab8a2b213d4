// A SeaweedFS with one bucket. It opens many ports without authentication, so it runs only in
// a network namespace that has nothing but loopback.

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { S3 } from '@aws-sdk/client-s3'
import '../aws-isolation.ts'
import { until } from '../until.ts'
import { type Backend, BUCKET, KEYS } from './front.ts'

/** SeaweedFS names sockets in /tmp after its ports, so two runs on a machine need different ones. */
const PORT = 10_000 + 4 * (process.pid % 2_000)
const ORIGIN = `http://127.0.0.1:${PORT}`
const FLAGS = `-logtostderr server -dir . -ip 127.0.0.1 -master.peers none -master.telemetry=false
  -master.volumeSizeLimitMB 256 -volume.max 40 -s3 -s3.port ${PORT} -s3.port.iceberg 0
  -filer.port ${PORT + 1} -master.port ${PORT + 2} -volume.port ${PORT + 3}
  -s3.config s3.json -s3.localSocket s3.socket -filer.localSocket filer.socket`.split(/\s+/)

/** Returns only in a copy of this process that has its own network. The original exits with it. */
export function isolate(): void {
  if (process.env.SEAWEEDFS_ISOLATED) return
  const inside = ['--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
  if (spawnSync('unshare', [...inside, 'weed', 'version']).status !== 0) {
    console.log('SKIPPED: SeaweedFS: needs root, unshare, ip and weed')
    process.exit(0)
  }
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const env = { ...process.env, SEAWEEDFS_ISOLATED: '1' }
  process.exit(spawnSync('unshare', [...inside, ...self], { env, stdio: 'inherit' }).status ?? 1)
}

export async function startSeaweedFs() {
  assert.deepEqual(Object.keys(networkInterfaces()), ['lo'])
  const cwd = mkdtempSync(join(tmpdir(), 'seaweedfs-'))
  const credentials = Object.entries(KEYS).map(([accessKey, secretKey]) => ({
    accessKey,
    secretKey,
  }))
  writeFileSync(
    join(cwd, 's3.json'),
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }),
  )
  const env = { PATH: process.env.PATH, HOME: cwd, AWS_EC2_METADATA_DISABLED: 'true' }
  const child = spawn('weed', FLAGS, { cwd, env, stdio: 'ignore' })
  child.unref()
  process.once('exit', () => {
    child.kill('SIGKILL')
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 })
    for (const [offset, part] of ['s3', 'filer', 'master', 'volume'].entries())
      rmSync(`/tmp/seaweedfs-${part}-grpc-${PORT + offset + 10_000}.sock`, { force: true })
  })
  const s3 = new S3({
    endpoint: ORIGIN,
    region: 'us-east-1',
    credentials: { accessKeyId: 'first', secretAccessKey: KEYS.first },
    maxAttempts: 1,
  })
  await until('SeaweedFS stores an object', async () => {
    await s3.createBucket({ Bucket: BUCKET }).catch(() => undefined)
    return s3.putObject({ Bucket: BUCKET, Key: 'up', Body: 'x' }).then(Boolean, () => false)
  })
  const backend: Backend = async ({ method, url, headers, body }) => {
    const sent = request(`${ORIGIN}${url.pathname}${url.search}`, { method, headers, agent: false })
    try {
      const [response] = await once(sent.on('error', () => undefined).end(body), 'response')
      return {
        status: response.statusCode,
        headers: response.headers,
        body: await buffer(response),
      }
    } catch {
      return { status: 502 }
    }
  }
  return { url: ORIGIN, backend }
}
