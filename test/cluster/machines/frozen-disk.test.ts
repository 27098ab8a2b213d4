// One machine's volume is frozen with fsfreeze. Needs root, for an ext4 image of its own.

import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { until } from '../../support/until.ts'

const test = suite('a frozen volume')

/** Returns the thaw, which also happens if this process dies. */
function freeze(mount: string): () => void {
  const guard = spawn('sh', ['-c', 'read _; fsfreeze -u "$0"', mount], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  execFileSync('fsfreeze', ['-f', mount])
  return () => {
    spawnSync('fsfreeze', ['-u', mount])
    guard.stdin.end()
  }
}

test('the front and the API port go on forwarding, and health names the disk', async () => {
  if (process.getuid() !== 0) return console.log('SKIPPED: mounting an image needs root')
  const cluster = await ServedCluster.init()
  const image = join(cluster.folder, 'image')
  const mount = cluster.home(2)
  fs.mkdirSync(mount, { recursive: true })
  execFileSync('mkfs.ext4', ['-q', image, '2G'])
  execFileSync('mount', ['-o', 'loop', image, mount])
  const health = async () => String((await runShardctl([...cluster.access, 'health'])).out)
  const api = (path: string, more = {}) => cluster.request(cluster.url(2, 'api'), path, more)
  let thaw = () => {}
  try {
    await cluster.startAll()
    await cluster.shardctl('create', '--shards', '6')
    await cluster.settled()
    const access = {
      ...(await cluster.credentials('default')),
      endpoints: [cluster.url(2, 'front')],
    }
    const putInKeyspace = () => cluster.etcd(access, 'kv/put', { key: btoa('key') })
    await until('the front serves', () => putInKeyspace().catch(() => false), PATIENCE_MS)
    for (const round of ['first', 'second']) {
      thaw = freeze(mount)
      await cluster.shardctl('token', 'create', round, '--role', 'reader')
      const isNamed = async () => (await health()).includes(`disk of machine ${cluster.host(2)}`)
      await until('health names the disk', isNamed, PATIENCE_MS)
      for (let left = 20; left > 0; left--) {
        await putInKeyspace()
        const body = `${round} ${left}`
        assert.equal((await api('/v1/kv/key', { method: 'PUT', body })).status, 204)
        assert.equal(String((await api('/v1/kv/key')).body), body)
      }
      for (const path of ['/readyz', '/v1/config'])
        assert.equal((await api(path)).status, 200, path)
      thaw()
      await until('health is good', async () => /^Good/.test(await health()), PATIENCE_MS)
    }
  } catch (cause) {
    throw new Error(`${cause}\n${cluster.report()}`, { cause })
  } finally {
    thaw()
    for (const number of cluster.founders) await cluster.kill(number)
    spawnSync('umount', ['--lazy', mount])
    await cluster.stop()
  }
})

test.run()
