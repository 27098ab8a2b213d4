// `shardctl recover` where the survivor has missed moves or is only cut off.

import { rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { assertRecovered, keyPerShard } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { CLIENT, FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('recovering a group that has missed moves')
const network = new FaultyProxy()
const [SURVIVOR, ...MAJORITY] = ['kv1-0', 'kv1-1', 'kv1-2']
const headers = { authorization: `Bearer ${TOKEN}` }
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({
    groups: [3, 1],
    shardmasters: 1,
    shardmasterFlags: ['--shards', '8'],
    proxy: node => network.open(node),
  })
})
test.after(async () => {
  await cluster?.stop()
  network.close()
})

async function shardctl(...args: string[]) {
  const { code, out, err } = await runShardctl(args, cluster.shardctlEnv)
  return { code, text: `${out}${err}` }
}

/** Writes `old` to a key of each shard, and waits until the survivor has that. */
async function filled() {
  const config = await cluster.shardmasters().query()
  await settled(cluster, { config, leadersOnly: true })
  const keys = keyPerShard(config, 'key/')
  const clerk = cluster.clerk()
  for (const key of keys) await clerk.put(key, 'old')
  await until('all replicas vote and are level', async () => {
    const all = await Promise.all([SURVIVOR, ...MAJORITY].map(name => cluster.status(name)))
    return all.every(one => one?.members.length === 3 && one.slots.applied === all[0].slots.applied)
  })
  const shardsOf = gid => [...config.shards.keys()].filter(shard => config.shards[shard] === gid)
  return { keys, clerk, shardsOf }
}

/** Returns what the command printed. `key` is of a shard that the group keeps. */
async function loseMajorityAndRecover(key: string): Promise<string> {
  for (const name of MAJORITY) {
    await cluster.kill(name)
    rmSync(cluster.node(name).folder, { recursive: true })
  }
  cluster.restart(SURVIVOR)
  await cluster.ready([SURVIVOR], '/healthz')
  let said = null
  const recovering = shardctl('recover', '1', '--yes').then(result => {
    said = result
  })
  await until('the survivor exits', () => said !== null || !cluster.node(SURVIVOR).isRunning)
  assert.is(said, null, said?.text)
  cluster.restart(SURVIVOR)
  assert.is(String((await cluster.clerk().get(key))?.value), 'old')
  await recovering
  assert.is(said.code, 0, said.text)
  for (const name of MAJORITY) cluster.restart(name)
  await cluster.ready()
  return said.text
}

test('the minority side of a partition cannot be recovered', async () => {
  const { keys, clerk, shardsOf } = await filled()
  const key = keys[shardsOf(1)[0]]
  // The operator is on the survivor's side; the shardmasters reach both.
  network.partition([SURVIVOR, CLIENT], MAJORITY)
  await until('the majority takes a write', async () => {
    const response = await fetch(`${cluster.node('kv2-0').url}/v1/kv/${key}`, {
      method: 'PUT',
      body: 'new',
      headers,
    })
    await response.arrayBuffer()
    return response.ok
  })
  const { starts, url } = cluster.node(SURVIVOR)
  const refused = await shardctl('recover', '1', '--yes')
  assert.match(refused.text, 'the shardmasters still hear a majority of group 1')
  assert.is(refused.code, 2)

  // What an older shardctl sends, to a survivor that is cut off from the shardmasters too.
  network.partition([SURVIVOR], [...MAJORITY, 'sm0', 'kv2-0'])
  const formation = encodeURIComponent((await cluster.status(SURVIVOR)).formation)
  const response = await fetch(`${url}/v1/recover?formation=${formation}`, {
    method: 'POST',
    headers,
  })
  assert.equal([response.status, (await response.json()).outcome], [503, 'not_applied'])

  network.heal()
  assert.is(String((await clerk.get(key))?.value), 'new')
  await assertRecovered(cluster)
  assert.equal([cluster.node(SURVIVOR).starts, cluster.node(SURVIVOR).isRunning], [starts, true])
})

test('a shard that moved away meanwhile has one owner, versions rise and watchers start over', async () => {
  const { keys, clerk, shardsOf } = await filled()
  const [moved, kept] = shardsOf(1)
  await cluster.kill(SURVIVOR, 'SIGTERM')
  await settled(cluster, { config: await cluster.shardmasters().move(moved, 2), leadersOnly: true })
  await clerk.put(keys[moved], 'new')
  const forgotten = await clerk.put(keys[kept], 'forgotten')
  const seen = []
  const stop = new AbortController()
  const watching = (async () => {
    for await (const event of clerk.watch({ key: keys[kept], signal: stop.signal })) {
      seen.push(event.type === 'put' ? String(event.value) : event.type)
    }
  })()
  await until('the watch is current', () => seen.includes('current'))

  const text = await loseMajorityAndRecover(keys[kept])
  assert.match(text, `Dropped: shard ${moved}.`)
  assert.match(text, /Switch off first: 1\/1 .*, 1\/2 /)
  await until('the watch has started over', () => /forgotten.*reset,old/.test(seen.join()))
  stop.abort()
  await watching
  assert.is(String((await clerk.get(keys[moved]))?.value), 'new')
  assert.ok((await clerk.put(keys[kept], 'again')).version > forgotten.version)
  assert.match((await shardctl('history')).text, 'recover of group 1')
  await assertRecovered(cluster)
})

test('a shard that arrived meanwhile is named as lost, blocks nothing, and can be reopened', async () => {
  const { keys, clerk, shardsOf } = await filled()
  const [lost] = shardsOf(2)
  const masters = cluster.shardmasters()
  await cluster.kill(SURVIVOR, 'SIGTERM')
  await settled(cluster, { config: await masters.move(lost, 1), leadersOnly: true })

  assert.match(
    await loseMajorityAndRecover(keys[shardsOf(1)[0]]),
    `LOST: shard ${lost}. No group has`,
  )
  await settled(cluster, { config: await masters.move(lost, 2), leadersOnly: true })
  const calls = [clerk.get(keys[lost]), clerk.put(keys[lost], 'x'), clerk.delete(keys[lost])]
  for (const { reason } of await Promise.allSettled(calls)) assert.is(reason?.code, 'shard-lost')
  const lists = [clerk.list().next(), clerk.count()]
  for (const { reason } of await Promise.allSettled(lists)) assert.is(reason?.code, 'shard-lost')
  const deleting = ['del', '--prefix', 'none/', '--yes']
  for (const command of [['list'], ['list', '--count'], ['export'], deleting]) {
    const { code, text } = await shardctl(...command)
    assert.is.not(code, 0, text)
    assert.match(text, `shard ${lost} was lost`)
    assert.is((await shardctl(...command, '--skip-lost')).code, 0)
  }
  const rest = await shardctl('list', 'key/', '--skip-lost')
  assert.is(rest.text.match(/key\//g).length, keys.length - 1)
  const stop = new AbortController()
  const watch = clerk.watch({
    prefix: 'key/',
    signal: stop.signal,
    onStalled: why => stop.abort(why),
  })
  for await (const { type } of watch) assert.is(type, 'reset')
  assert.match(stop.signal.reason, `shard ${lost} was lost`)
  assert.match((await shardctl('status')).text, `shardctl reopen ${lost}`)
  const metrics = await fetch(`${cluster.node('kv2-0').url}/metrics`, { headers })
  assert.match(await metrics.text(), /recovery_shards\{.*state="lost".*\} 1/)

  assert.is((await shardctl('reopen')).code, 2)
  assert.is((await shardctl('reopen', '--yes')).code, 0)
  assert.is(await clerk.get(keys[lost]), null)
  await assertRecovered(cluster)
})

test.run()
