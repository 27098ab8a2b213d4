// Backups that earlier releases made (see pack-data.ts) restore into a cluster of this one.
// The small form takes only the last release.

import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster } from '../support/cluster/cluster.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { backupPaths, contentsOf, makeBackupsInBucket } from '../support/releases/kept-backups.ts'
import { IN_BUCKET, startBucket } from '../support/releases/kept-bucket.ts'
import { setClock, unpackData } from '../support/releases/kept-data.ts'
import { keyspaceFacts } from '../support/releases/kept-keyspaces.ts'
import {
  CLUSTER_VERSION,
  LAST_RELEASE,
  releaseRoot,
  releasesSince,
} from '../support/releases/releases.ts'
import { isFullSize, sized } from '../support/size.ts'

const test = suite('backups of earlier releases')
let cluster: TestCluster

test.after(() => cluster?.stop())

for (const release of sized([LAST_RELEASE], releasesSince(3))) {
  const { folder, facts } = unpackData(release)
  const { file, followed } = backupPaths(folder, false)
  const shardctl = (...args: string[]) => shardctlSays(args, cluster.shardctlEnv)

  const deleteAll = async () => {
    const clerk = cluster.clerk(60_000)
    await Promise.all(Object.keys(await contentsOf(cluster)).map(key => clerk.delete(key)))
    for (const name of Object.keys(facts.keyspaces ?? {}))
      await shardctl('keyspace', 'delete', name, '--yes')
  }

  /** Every backup of a release has the same keyspaces. */
  const assertRestored = async contents => {
    assert.equal(await contentsOf(cluster), contents)
    if (facts.keyspaces) assert.equal(await keyspaceFacts(cluster), facts.keyspaces)
  }

  test(`${release}: an empty cluster of this release starts`, async () => {
    await cluster?.stop()
    await setClock(facts)
    const shardmasterFlags = ['--shards', '5']
    cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], shardmasterFlags })
    assert.equal(await contentsOf(cluster), {})
  })

  test.after(() => rmSync(folder, { recursive: true }))

  test(`${release}: a file restores with every key, value and TTL`, async () => {
    assert.ok(Object.keys(facts.backups.first).length > 60)
    await shardctl('backup', 'check', file)
    await shardctl('restore', file)
    await assertRestored(facts.backups.first)
  })

  test(`${release}: a prefix of a folder restores into a live cluster`, async () => {
    const part = ['--prefix', 'backed-up/', '--delete-extra', '--yes']
    assert.not.equal(facts.backups.last, facts.backups.first)
    await shardctl('restore', followed, ...part)
    await assertRestored(facts.backups.last)
  })

  test(`${release}: a whole folder restores to its last cut`, async () => {
    await deleteAll()
    await shardctl('backup', 'check', followed)
    await shardctl('restore', followed)
    await assertRestored(facts.backups.last)
  })

  if (CLUSTER_VERSION[release] >= 4) {
    test(`${release}: the restores have brought back its tokens and revocations`, async () => {
      const listed = await cluster.shardmasters(60_000).tokens.list()
      const states = listed.map(({ name, role, state }) => `${name} ${role} ${state}`)
      for (const line of ['valid reader valid', 'revoked reader revoked', 'backup backup valid'])
        assert.ok(states.includes(line), states.join())
    })

    test(`${release}: an encrypted file and folder are checked without their key, and restore with it`, async () => {
      const encrypted = backupPaths(folder, true)
      for (const [path, contents] of [
        [encrypted.file, facts.encrypted.first],
        [encrypted.followed, facts.encrypted.last],
      ]) {
        await deleteAll()
        assert.match(await shardctl('backup', 'check', path, '--json'), '"recordsVerified":false')
        await shardctl('restore', path, '--identity', encrypted.identity)
        await assertRestored(contents)
      }
    })
  }

  if (CLUSTER_VERSION[release] < 5) continue

  const restoreFromBucket = async ({ first, last }) => {
    assert.not.equal(last, first)
    for (const [path, contents] of [
      [IN_BUCKET.file, first],
      [IN_BUCKET.followed, last],
    ]) {
      await deleteAll()
      await shardctl('backup', 'check', path)
      await shardctl('restore', path)
      await assertRestored(contents)
    }
  }

  test(`${release}: a file and a chain in its bucket restore`, async () => {
    const bucket = await startBucket()
    await bucket
      .load(folder)
      .then(() => restoreFromBucket(facts.bucket))
      .finally(bucket.stop)
  })

  // They are too large to keep, so its shardctl writes them anew.
  if (isFullSize && release === LAST_RELEASE) {
    test(`${release}: its multipart uploads restore`, async () => {
      const bucket = await startBucket()
      try {
        const clerk = cluster.clerk(60_000)
        for (let at = 0; at < 17; at++) await clerk.put(`large/${at}`, randomBytes(2 ** 20))
        const contents = await makeBackupsInBucket(cluster, releaseRoot(release), bucket)
        assert.ok((await bucket.paths()).some(path => path.endsWith('.cut')))
        await restoreFromBucket(contents)
      } finally {
        bucket.stop()
      }
    })
  }
}

test.run()
