// Watches on real nodes: frozen replicas, a group that is down, shardctl, and a Clerk of the previous release.
// How long a failover takes is measured by `npm run lab -- watchers --measure failover`.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { settings } from '../../docs/examples/settings.ts'
import type { Clerk, ConfigView } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { RunningShardctl } from '../support/cluster/running-shardctl.ts'
import { prepare } from '../support/prepare.ts'
import { importRelease, LAST_RELEASE } from '../support/releases/releases.ts'

const test = suite('watches in outages')
const headers = { authorization: `Bearer ${TOKEN}` }
const cleanups = []
let cluster: TestCluster
let clerk: Clerk
let config: ConfigView

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 1], shardmasters: 1, canFreeze: true })
  clerk = cluster.clerk(60_000)
  config = await clerk.config()
})
test.after.each(() => Promise.all(cleanups.splice(0).map(cleanup => cleanup())))
test.after(() => cluster?.stop())

const shardIn = key => shardOf(key, 'hash', config.shards.length)

function keyIn(gid, prefix) {
  const keys = Array.from({ length: 200 }, (_, index) => `${prefix}${index}`)
  return keys.find(key => config.shards[shardIn(key)] === gid)
}

/** `texts`: values, and the types of other events. */
function watch(client, options) {
  const ending = new AbortController()
  const heard = { texts: [], cursors: [] }
  const done = (async () => {
    for await (const event of client.watch({ ...options, signal: ending.signal })) {
      heard.texts.push(String(event.value ?? event.type))
      heard.cursors.push(event.cursor)
    }
  })()
  cleanups.push(() => ending.abort() ?? done)
  const has = text => until(text, () => heard.texts.includes(text))
  return { ...heard, has, values: () => heard.texts.filter(text => text !== 'current') }
}

function shardctl(...args) {
  const said = new RunningShardctl(['watch', ...args], cluster.shardctlEnv)
  cleanups.push(() => said.kill('SIGTERM'))
  return { said, has: (name, text) => until(text, () => said[name].includes(text)) }
}

test('a listing resumes from a cursor in its middle, also by POST and by a Clerk of the previous release', async () => {
  const values = Array.from({ length: 250 }, (_, index) => String(1_000 + index))
  await Promise.all(values.map(value => clerk.put(`many/${value}`, value)))
  const first = watch(clerk, { prefix: 'many/' })
  await first.has('current')
  const cut = first.cursors.findIndex(cursor => cursor?.startsWith('b'))
  const after = first.cursors[cut]
  const rest = values.filter(value => value > first.texts[cut])
  assert.ok(rest.length >= 150)
  const { Clerk } = await importRelease(LAST_RELEASE)
  const { url } = cluster.node('kv2-0')
  const old = new Clerk({ endpoints: [url], token: TOKEN })
  cleanups.push(() => old.close())
  const resumed = watch(old, { prefix: 'many/', after })
  await resumed.has('current')
  assert.equal(resumed.values(), rest)
  const response = await fetch(`${url}/v1/watch?prefix=many/`, {
    method: 'POST',
    headers,
    body: after,
  })
  let stream = ''
  for await (const chunk of response.body) {
    stream += Buffer.from(chunk)
    if (stream.includes('event: current')) break
  }
  assert.equal(stream.match(/(?<="value":")\d+/g), rest)
})

test('options that cannot be honoured are refused', async () => {
  const url = `${cluster.node('kv2-0').url}/v1/watch`
  for (const [status, query, init] of [
    [400, '?list=no', {}],
    [400, '', { headers: { ...headers, 'shardglass-ping': '500' } }],
    [400, '?after=start', { method: 'POST' }],
    [400, '', { method: 'POST', body: 'nonsense' }],
    [413, '', { method: 'POST', body: 'a'.repeat(70_000) }],
  ]) {
    assert.is((await fetch(url + query, { headers, ...init })).status, status, query)
  }
})

test('a cursor outlasts a move of its shard to another group and back', async () => {
  const key = keyIn(1, 'moved/')
  const first = watch(clerk, { key, list: false })
  await first.has('current')
  await clerk.put(key, 'at first')
  for (const gid of [2, 1]) {
    await cluster.shardmasters(60_000).move(shardIn(key), gid)
    const direct = { headers: { ...headers, 'shardglass-direct': '1' } }
    const read = async () => fetch(`${(await cluster.leader(gid)).url}/v1/kv/${key}`, direct)
    await until('the shard has moved', async () => (await read()).ok)
    await clerk.put(key, `in ${gid}`)
  }
  const resumed = watch(clerk, { key, after: first.cursors[0] })
  await resumed.has('current')
  assert.equal(resumed.values(), ['at first', 'in 2', 'in 1'])
})

test('the settings example never serves half of a transaction over two groups', async () => {
  const keys = [keyIn(1, 'settings/user'), keyIn(2, 'settings/password')]
  const names = keys.map(key => key.slice('settings/'.length))
  let round = 0
  const write = () =>
    clerk.atomic(
      [],
      keys.map(key => ({ op: 'put', key, value: String(round) })),
    )
  await write()
  for await (const all of settings(await cluster.packagedClerk(), names)) {
    assert.equal([...all.values()], [String(round), String(round)])
    if (++round === 15) break
    await write()
  }
})

test('a watch goes on while its node is frozen', async () => {
  const key = keyIn(1, 'frozen/')
  const heard = watch(cluster.clerk(), { key })
  await heard.has('current')
  const name = 'kv1-0'
  cluster.signal(name, 'SIGSTOP')
  cleanups.push(() => cluster.signal(name, 'SIGCONT'))
  await clerk.put(key, 'meanwhile')
  // Well below the 40 s for which a node that does not ping is waited for.
  await until('it fails over', () => heard.texts.includes('meanwhile'), 30_000)
  assert.equal(heard.values(), ['reset', 'meanwhile'])
})

test('a group that is down stalls only its own keys, and shardctl reports stalls and resets', async () => {
  const [healthy, down] = [keyIn(1, 'part/'), keyIn(2, 'part/')]
  await clerk.put(down, 'before')
  await cluster.kill('kv2-0')
  const command = shardctl('--key', down, '--no-list', '--after', 'a1.2')
  const heard = watch(cluster.clerk(), { key: healthy })
  await heard.has('current')
  await clerk.put(healthy, 'goes on')
  await heard.has('goes on')
  await command.has('err', 'reset (other-cluster)')
  await command.has('err', 'stalled')
  cluster.restart('kv2-0')
  await command.has('err', 'caught up')
  const { version } = await clerk.put(down, 'after')
  await command.has('out', '\n')
  assert.is(command.said.out, `${down} ${version} after\n`)
})

test.run()
