// Three machines from `init` of release 0.6.0 are adopted one at a time under load. The first is
// also rolled back once. Their secret is then rotated.

import { execFileSync } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { secret } from '../../ops/machine/deploy/secret.ts'
import { adopt } from '../../ops/migrations/admin-folder.ts'
import { built } from '../support/cluster/child.ts'
import { ServedCluster } from '../support/cluster/served.ts'
import { Writers } from '../support/cluster/writers.ts'
import { releaseRoot } from '../support/releases/releases.ts'
import { until } from '../support/until.ts'

const test = suite('a rolling adoption')
const WAIT_MS = 180_000

function oldCommand(...args: string[]): readonly string[] {
  return built('ops/deploy.js', args, releaseRoot('4c12b669'))
}

function initAndRun(cluster: ServedCluster): void {
  const out = join(cluster.folder, 'old')
  const hosts = cluster.founders.map(number => cluster.host(number)).join()
  const shape = ['--groups', '1', '--shards', '4', '--base-port', `${cluster.basePort}`]
  const [node, ...args] = oldCommand('init', '--machines', hosts, '--out', out, ...shape)
  execFileSync(node, args)
  rmSync(cluster.admin, { recursive: true })
  cpSync(join(out, 'admin'), cluster.admin, { recursive: true })
  for (const number of cluster.founders) {
    cpSync(join(out, cluster.host(number)), cluster.home(number), { recursive: true })
    runOld(cluster, number)
  }
}

function runOld(cluster: ServedCluster, number: number): void {
  cluster.agent(number).run(oldCommand('run', cluster.home(number)), { SHARDGLASS_HOSTS: '1' })
}

test('no call fails, and key history outlasts a rotation of the adopted secret', async () => {
  const cluster = await ServedCluster.init()
  let writers: Writers | undefined
  try {
    initAndRun(cluster)
    await cluster.settled()
    await cluster.shardctl('put', 'greeting', 'hello')
    writers = new Writers(cluster.clerk(), 1)
    adopt(['--out', cluster.admin])
    for (const [at, number] of [1, 1, 1, 2, 3].entries()) {
      await cluster.shutDown(number)
      if (at === 1) runOld(cluster, number)
      else cluster.start(number)
      await cluster.untilLive(number)
      await cluster.settled()
    }
    await writers.stop()
    assert.equal([writers.unknown, writers.refused, await writers.check()], [0, 0, []])
    for (const step of [1, 2, 3, 4, 5, 6]) {
      const flags = [
        '--out',
        cluster.admin,
        '--shardmasters',
        cluster.apiUrl,
        '--rotate',
        `${step}`,
      ]
      await until(`step ${step}`, () => secret(flags).then(Boolean, () => false), WAIT_MS)
    }
    assert.match(await cluster.shardctl('token', 'list'), /prometheus +monitor/)
    const history = () => cluster.shardctl('key-history', 'greeting').catch(String)
    await until('the history', async () => / put +admin /.test(await history()), WAIT_MS)
  } catch (cause) {
    throw new Error(`${cause}\n${cluster.report()}`, { cause })
  } finally {
    await writers?.stop()
    await cluster.stop()
  }
})

test.run()
