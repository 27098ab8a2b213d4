// The secret and the volumes of an earlier release's `shardglass serve` are taken over by this one.
// They are written anew each time, because certificates expire. machines.test.ts rolls three machines.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../support/cluster/child.ts'
import { ServedCluster } from '../support/cluster/served.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { releaseRoot, releasesSince } from '../support/releases/releases.ts'

const test = suite('volumes of earlier releases')

for (const release of releasesSince(5)) {
  test(`a volume of ${release} starts after a crash with its cluster, keys and tokens, and serves etcd clients`, async () => {
    const cluster = await ServedCluster.start({ machines: 1, root: releaseRoot(release) })
    const identities = async () => {
      const [{ id, last }] = (await cluster.fullStrength([1], 1)).machines
      const { identity } = await cluster.shardmasters.query()
      return [identity, id, last.replicas.map(({ observed }) => observed.incarnation).sort()]
    }
    try {
      const { token } = await cluster.shardmasters.tokens.create({ name: 'app', role: 'reader' })
      await cluster.clerk().put('greeting', 'hello')
      const before = await identities()
      await cluster.kill(1)
      cluster.root = ROOT
      await cluster.startAll()
      assert.is(String((await cluster.clerk({ token }).get('greeting')).value), 'hello')
      assert.equal(await identities(), before)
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
    } catch (cause) {
      throw new Error(`${cause}\n${cluster.report()}`, { cause })
    } finally {
      await cluster.stop()
    }
  })
}

test.run()
