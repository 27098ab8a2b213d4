// Mistyped joins and addresses on real processes, undone by the documented commands.
// Groups 1 (three replicas) and 2 have joined; group 3 is a spare.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { assertRecovered, keyPerShard } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'
import { runShardctl, shardctlSays } from '../../support/cluster/shardctl.ts'

const test = suite('mistakes of an operator')
let cluster: TestCluster
let keys: string[]
/** Addresses at which nothing listens. */
let typos: string[]

test.before(async () => {
  const shape = { groups: [3, 1, 1], joining: [1, 2], shardmasters: 2 }
  cluster = await TestCluster.start({ ...shape, shardmasterFlags: ['--shards', '8'] })
  await cluster.kill('kv3-0')
  typos = (await freePorts(3)).map(port => `http://127.0.0.1:${port}`)
  keys = keyPerShard(await latest(), 'key/')
})

test.after(() => cluster.stop())

const latest = () => cluster.shardmasters().query()
const shardctl = (...args: string[]) => shardctlSays(args, cluster.shardctlEnv)
const urlsOf = (gid: number) => cluster.group(gid).map(({ url }) => url)

/** Each kind of request, from a client that has never seen the cluster. */
async function assertServesNewClients(value: string): Promise<void> {
  const writer = cluster.clerk()
  await Promise.all(keys.map(key => writer.put(key, 'before')))
  const puts = keys.map(key => ({ op: 'put', key, value }))
  assert.ok((await cluster.clerk().atomic([], puts)).isDone)
  assert.is(await cluster.clerk().count({ prefix: 'key/' }), keys.length)
  const lister = cluster.clerk()
  for (const shard of keys.keys()) assert.is(await lister.count({ prefix: 'key/', shard }), 1)
  const headers = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000' }
  for (const url of [...urlsOf(1), ...urlsOf(2)]) {
    const read = async (key: string) => (await fetch(`${url}/v1/kv/${key}`, { headers })).text()
    assert.equal(
      await Promise.all(keys.map(read)),
      keys.map(() => value),
    )
  }
}

test('a mistyped join is warned of, costs no key, and is undone by leave', async () => {
  assert.match(await shardctl('join', '4', typos[0]), `warning: ${typos[0]} does not respond`)
  await assertServesNewClients('mistyped')
  await shardctl('leave', '4', '--wait')
  assert.match(await shardctl('history'), /cancelled the move of shard \d from group 1 to group 4/)
  await assertRecovered(cluster)
})

test('a group that has left serves on while its successor does not come', async () => {
  const masters = cluster.shardmasters()
  await masters.join(5, [typos[0]])
  await masters.leave(2)
  await assertServesNewClients('left')
  await masters.join(2, urlsOf(2))
  await masters.leave(5)
  await assertRecovered(cluster)
})

test('the preview of abandon names other former groups that are silent', async () => {
  let preview = ''
  await until('a preview', async () => {
    preview = String((await runShardctl(['abandon', '5'], cluster.shardctlEnv)).out)
    return preview.includes('Switch off first')
  })
  assert.equal(preview.match(/(?<=Start first.*: group )\d+/g), ['4'])
})

test('cancel returns the shards, and a destination that starts late can still get some', async () => {
  const { shards } = await latest()
  const masters = cluster.shardmasters()
  await masters.join(3, urlsOf(3))
  await shardctl('cancel', '--to', '3', '--wait')
  assert.equal((await latest()).shards, shards)
  cluster.restart('kv3-0')
  await settled(cluster, { config: await masters.move(0, 3), leadersOnly: true })
  await assertRecovered(cluster)
})

test('on a terminal, a change that costs a majority is made only if it is confirmed', async () => {
  if (spawnSync('script', ['--version']).status !== 0) return console.log('SKIPPED: needs script')
  const typing = async (answer: string) => {
    const command = `"${process.execPath}" dist/ops/shardctl.js --timeout 60 members address 2/0 ${typos[0]}`
    const env = { ...process.env, ...cluster.shardctlEnv }
    const child = spawn('script', ['-qec', command, '/dev/null'], { env, cwd: ROOT })
    const closed = once(child, 'close')
    let output = ''
    child.stdout.on('data', chunk => {
      output += chunk
    })
    await until('it asks', () => output.includes('Type "group 2" to continue'))
    child.stdin.write(`${answer}\n`)
    return [(await closed)[0], (await latest()).groups[2]]
  }
  assert.equal(await typing('y'), [2, urlsOf(2)])
  assert.equal(await typing('group 2'), [0, [typos[0]]])
  await shardctl('members', 'address', '2/0', urlsOf(2)[0])
})

test('a script is warned of two wrong addresses, and the history has the way back', async () => {
  const urls = urlsOf(1)
  await shardctl('members', 'address', '1/1', typos[1])
  assert.match(await shardctl('members', 'address', '1/2', typos[2]), 'group 1 may stop serving')
  const history = await shardctl('history', '--limit', '2')
  for (const id of [1, 2]) {
    assert.match(history, `1/${id} moved from ${urls[id]} to ${typos[id]}`)
    await shardctl('members', 'address', `1/${id}`, urls[id])
  }
  await assertRecovered(cluster)
})

test('shardmasters whose addresses are all wrong can be given the right ones', async () => {
  await settled(cluster, {
    config: await cluster.shardmasters().address(0, [typos[0], urlsOf(2)[0]]),
    leadersOnly: true,
  })
  // Connections that are still open would hide the mistake.
  await cluster.kill('sm1')
  cluster.restart('sm1')
  for (const [id, url] of urlsOf(0).entries()) await shardctl('members', 'address', `0/${id}`, url)
  await assertRecovered(cluster)
})

test('removing a mistyped replacement keeps the healthy replica', async () => {
  const urls = urlsOf(1)
  await shardctl('members', 'replace', '1/0', typos[0])
  await settled(cluster, { config: await latest(), leadersOnly: true })
  assert.match(await shardctl('members', 'remove', '1/3', '--wait'), `1/0 stays at ${urls[0]}`)
  assert.equal((await latest()).addresses[1], urls)
  assert.match(await shardctl('history'), `1/0 removed from ${urls[0]}, 1/3 added at ${typos[0]}`)
  await assertRecovered(cluster)
  await until('all three vote', async () => {
    return (await cluster.status((await cluster.leader(1)).name))?.members.length === 3
  })
})

test.run()
