// The secret and the volume of an earlier release's `shardglass serve` are taken over by this one.
// The small form takes only the last release. machines.test.ts rolls three machines.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { identitiesOf, unpackVolume } from '../support/releases/kept-volume.ts'
import { RELEASES, releasesSince } from '../support/releases/releases.ts'
import { sized } from '../support/size.ts'

const test = suite('volumes of earlier releases')

for (const release of sized(RELEASES.slice(-1), releasesSince(5))) {
  test(`a volume of ${release} starts after a crash with its cluster, keys and tokens, and serves etcd clients`, async () => {
    const { cluster, facts } = await unpackVolume(release)
    try {
      await cluster.startAll()
      const { token, identities } = facts
      assert.is(String((await cluster.clerk({ token }).get('greeting')).value), 'hello')
      assert.equal(await identitiesOf(cluster), identities)
      const { code, err } = await runShardctl([
        ...cluster.access,
        'create',
        '--wait-seconds',
        '180',
      ])
      assert.is(code, 4, err)
      await cluster.shardctl('upgrade', 'finish')
      const access = await cluster.credentials('default')
      assert.equal(access.endpoints, [cluster.url(1, 'front')])
      assert.is((await cluster.etcd(access, 'kv/put', { key: btoa('key') })).header.revision, '2')
      if (facts.access === null) return
      const { kvs } = await cluster.etcd(facts.access, 'kv/range', { key: btoa('order') })
      assert.equal([atob(kvs[0].value), kvs[0].mod_revision], ['open', '2'])
    } catch (cause) {
      throw new Error(`${cause}\n${cluster.report()}`, { cause })
    } finally {
      await cluster.stop()
    }
  })
}

test.run()
