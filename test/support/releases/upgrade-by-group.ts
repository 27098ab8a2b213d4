// An upgrade one group at a time. A group that last saw the other one on the old release, and has not
// heard from it since, must work with it after the upgrade has finished.

import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import * as library from '../../../server/client/clerk.ts'
import { featuresProgram } from '../../releases/programs/features-program.ts'
import { TestCluster, TOKEN } from '../cluster/cluster.ts'
import { reachVersion } from '../cluster/cluster-version.ts'
import { runShardctl } from '../cluster/shardctl.ts'
import { CLUSTER_VERSION, type Release, releaseRoot } from './releases.ts'
import { changeBuild } from './rolling-upgrade.ts'

const KEYS = Array.from({ length: 24 }, (_, at) => `key-${at}`)

/** Throws unless shards move, every feature works and a replica is added afterwards. */
export async function upgradeByGroup(release: Release): Promise<void> {
  const options = { shardmasters: 1, groups: [1, 1], shardmasterFlags: ['--shards', '8'] }
  const cluster = await TestCluster.start({
    ...options,

    root: releaseRoot(release),
  })
  const place = { shardmasters: cluster.shardmasterUrls, token: TOKEN }
  const endpoints = [cluster.node('kv2-0').url]
  const viaGroup2 = new library.Clerk({ endpoints, token: TOKEN, timeoutMs: 60_000 })
  const shardctl = async (line: string) => {
    const args = `--timeout 60 ${line} --wait`.split(' ')
    const { code, err } = await runShardctl(args, cluster.shardctlEnv)
    assert.is(code, 0, `${line}: ${err}`)
  }
  try {
    await reachVersion(cluster, CLUSTER_VERSION[release])
    for (const name of ['sm0', 'kv2-0']) await changeBuild(cluster, name)
    await featuresProgram(library, place)
    for (const key of KEYS) await viaGroup2.put(key, key)
    await changeBuild(cluster, 'kv1-0')
    await reachVersion(cluster, RULES.length - 1)
    const { shards } = await cluster.shardmasters(60_000).query()
    await shardctl(`move ${shards.indexOf(2)} 1 --wait-seconds 60`)
    await featuresProgram(library, place)
    await viaGroup2.add('counter', 1, { ttlMs: 3_600_000 })
    const { name, url } = await cluster.grow(1, cluster.shardmasterUrls[0])
    await cluster.kill(name) // it was started from the release that the cluster began with
    cluster.restartFrom(name)
    await shardctl(`members add 1 ${url}`)
    for (const key of KEYS) assert.is(String((await viaGroup2.get(key))?.value), key)
  } finally {
    await viaGroup2.close()
    await cluster.stop()
  }
}
