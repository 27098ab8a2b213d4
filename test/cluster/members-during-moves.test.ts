// Replicas are replaced while a move, whose source is down, keeps groups at an old configuration.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { GENEROUS_MS } from '../support/cluster/replaced.ts'
import { settled } from '../support/cluster/settled.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'

const test = suite('members during moves')

test('a group that awaits a shard replaces replicas, also after it has left', async () => {
  const cluster = await TestCluster.start({ groups: [3, 1], shardmasters: 1 })
  const shardctl = async (...args: string[]) => {
    const { code, out, err } = await runShardctl(args, cluster.shardctlEnv)
    assert.is(code, 0, `${args.join(' ')}: ${out}${err}`)
    return out
  }
  const replace = async (replica: number) => {
    await cluster.kill(`kv1-${replica}`)
    const added = await cluster.grow(1, cluster.shardmasterUrls.join())
    await shardctl(
      'members',
      'replace',
      `1/${replica}`,
      added.url,
      '--wait',
      '--wait-seconds',
      '60',
    )
    await until('three vote', async () => (await shardctl('members')).includes('group 1: 3 of 3'))
    return added
  }
  try {
    const [masters, clerk] = [cluster.shardmasters(GENEROUS_MS), cluster.clerk(GENEROUS_MS)]
    const stuck = (await settled(cluster)).shards.indexOf(2)
    const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`)
    await Promise.all(keys.map(key => clerk.put(key, key)))
    await cluster.kill('kv2-0')
    const { num: adopted } = await masters.move(stuck, 1)
    await masters.move(stuck, 2)

    await replace(0)
    await masters.leave(1)
    const { name, url } = await replace(1)
    const { num } = await masters.query()
    const headers = { authorization: `Bearer ${TOKEN}` }
    await until('the metric names the newest configuration', async () => {
      const metrics = await (await fetch(`${url}/metrics`, { headers })).text()
      return new RegExp(`^shardglass_config_members_number\\S* ${num}$`, 'm').test(metrics)
    })
    const { machine } = await cluster.status(name)
    assert.equal([machine.config, machine.membersConfig], [adopted, num])

    // Group 2 knows none of the replicas that are left.
    await cluster.kill('kv1-2')
    cluster.restart('kv2-0')
    await until('group 1 is empty', async () => (await cluster.status(name))?.machine.isSafeToStop)
    for (const key of keys) assert.is(String((await clerk.get(key))?.value), key)
  } finally {
    await cluster.stop()
  }
})

test.run()
