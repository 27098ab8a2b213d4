// Backups that earlier releases made (see pack-data.ts) restore into a cluster of this one.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { TestCluster } from '../support/cluster/cluster.ts'
import { reachVersion } from '../support/cluster/cluster-version.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { BACKUP_FILE, BACKUP_FOLDER, contentsOf } from '../support/releases/kept-backups.ts'
import { setClockOfChildren, unpackData } from '../support/releases/kept-data.ts'
import { CLUSTER_VERSION, RELEASES } from '../support/releases/releases.ts'

const test = suite('backups of earlier releases')

for (const release of RELEASES.filter(one => CLUSTER_VERSION[one] >= 3)) {
  const { folder, facts } = unpackData(release)
  const shardctl = (...args: string[]) => shardctlSays(args, cluster.shardctlEnv)
  let cluster: TestCluster

  test(`${release}: an empty cluster of this release starts`, async () => {
    setClockOfChildren(facts)
    const shardmasterFlags = ['--shards', '5']
    cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], shardmasterFlags })
    await reachVersion(cluster, RULES.length - 1)
    assert.equal(await contentsOf(cluster), {})
  })

  test.after(async () => {
    await cluster?.stop()
    rmSync(folder, { recursive: true })
  })

  test(`${release}: a file restores with every key, value and TTL`, async () => {
    assert.ok(Object.keys(facts.backups.first).length > 60)
    await shardctl('backup', 'check', join(folder, BACKUP_FILE))
    await shardctl('restore', join(folder, BACKUP_FILE))
    assert.equal(await contentsOf(cluster), facts.backups.first)
  })

  test(`${release}: a prefix of a folder restores into a live cluster`, async () => {
    const part = ['--prefix', 'backed-up/', '--delete-extra', '--yes']
    assert.not.equal(facts.backups.last, facts.backups.first)
    await shardctl('restore', join(folder, BACKUP_FOLDER), ...part)
    assert.equal(await contentsOf(cluster), facts.backups.last)
  })

  test(`${release}: a whole folder restores to its last cut`, async () => {
    const clerk = cluster.clerk(60_000)
    await Promise.all(Object.keys(await contentsOf(cluster)).map(key => clerk.delete(key)))
    await shardctl('backup', 'check', join(folder, BACKUP_FOLDER))
    await shardctl('restore', join(folder, BACKUP_FOLDER))
    assert.equal(await contentsOf(cluster), facts.backups.last)
  })
}

test.run()
