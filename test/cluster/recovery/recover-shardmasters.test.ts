// Lost shardmasters, empty directories and a mistyped replica id, on real processes.

import { renameSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { assertRecovered, keyPerShard } from '../../support/cluster/recovered.ts'
import { settled } from '../../support/cluster/settled.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { nodeProgram, withFlags } from '../../support/cluster/topology.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('recovering shardmasters and empty groups')
const MASTERS = ['sm0', 'sm1', 'sm2']
const SECOND = ['kv2-0', 'kv2-1']
let cluster: TestCluster
let keys: string[]

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [1, 2], shardmasterFlags: ['--shards', '8'] })
  keys = keyPerShard(await latest(), 'kept/')
  const clerk = cluster.clerk()
  for (const key of keys) await clerk.put(key, key)
})
test.after(() => cluster?.stop())

const latest = () => cluster.shardmasters().query()
const keyOfSecond = async () => keys[(await latest()).shards.indexOf(2)]
const erase = folder => rmSync(folder, { recursive: true })

async function shardctl(code: number, ...args: string[]): Promise<string> {
  const said = await runShardctl(args, cluster.shardctlEnv)
  assert.is(said.code, code, `${said.out}${said.err}`)
  return `${said.out}${said.err}`
}

async function restart(names: string[], onFolder, flags: string[] = []): Promise<void> {
  await Promise.all(names.map(name => cluster.kill(name)))
  for (const name of names) {
    onFolder(cluster.node(name).folder)
    cluster.restart(name, flags)
  }
  await cluster.ready(names, '/healthz')
}

function refuses(url: string, why: RegExp): Promise<void> {
  return until(`${url} responds with 503 and ${why}`, async () => {
    const headers = { authorization: `Bearer ${TOKEN}` }
    const response = await fetch(url, { headers }).catch(() => null)
    return why.test((await response?.text()) ?? '') && response?.status === 503
  })
}

function clerkFails(key: string, why: RegExp): Promise<void> {
  const clerk = cluster.clerk(1_000)
  return until(`a Clerk reports ${why}`, () =>
    clerk.get(key).then(
      () => false,
      ({ message }) => why.test(message),
    ),
  )
}

async function assertKeys(clerk = cluster.clerk()): Promise<void> {
  for (const key of keys) assert.is(String((await clerk.get(key))?.value), key)
}

test('a shardmaster that missed a move recovers without reusing its number', async () => {
  await until('it has both joins', async () => (await cluster.status('sm2'))?.machine.config === 2)
  await cluster.kill('sm2')
  const missed = await cluster.shardmasters().move(0, 3 - (await latest()).shards[0])
  await settled(cluster, { config: missed, leadersOnly: true })
  const cached = cluster.clerk()
  await assertKeys(cached)
  for (const name of ['sm0', 'sm1']) {
    await cluster.kill(name)
    erase(cluster.node(name).folder)
  }
  cluster.restart('sm2')
  await cluster.ready(['sm2'], '/healthz')
  let preview = ''
  await until('both groups report', async () => {
    preview = await shardctl(2, 'recover', '0')
    return /1 +reported.*\n2 +reported/.test(preview)
  })
  assert.match(preview, 'configuration 3 continues as configuration 2000')
  assert.match(preview, /Switch off first: 0\/0 .*0\/1/)

  const supervisor = until('it exits', () => !cluster.node('sm2').isRunning).then(() =>
    cluster.restart('sm2'),
  )
  await Promise.all([shardctl(0, 'recover', '0', '--yes'), supervisor])
  await assertKeys()
  assert.equal((await latest()).shards, missed.shards)
  assert.is(
    await cluster
      .shardmasters()
      .query(3)
      .catch(({ code }) => code),
    'not-found',
  )
  for (const name of ['sm0', 'sm1']) cluster.restart(name)
  await cluster.ready()
  await assertRecovered(cluster)
  await assertKeys(cached)
})

test('one command recovers the shardmasters and a group, in that order', async () => {
  const lost = ['sm0', 'sm1', 'kv2-1']
  const decidedAt = async name => (await cluster.status(name))?.slots.decided
  await until('the survivor has all writes', async () => {
    return (await decidedAt('kv2-0')) >= (await decidedAt('kv2-1'))
  })
  for (const name of lost) await cluster.kill(name)
  for (const name of lost) erase(cluster.node(name).folder)
  let preview = ''
  await until('both lack a majority', async () => {
    preview = await shardctl(2, 'recover')
    return preview.includes('in this order: the shardmasters, group 2.')
  })
  assert.not.match(preview, /LOST: shard|marked as lost/)
  const supervisors = ['sm2', 'kv2-0'].map(name =>
    until('it exits', () => !cluster.node(name).isRunning).then(() => cluster.restart(name)),
  )
  await Promise.all([shardctl(0, 'recover', '--yes'), ...supervisors])
  await assertKeys()
  const health = await shardctl(1, 'health')
  assert.match(health, 'has no vote')
  assert.not.match(health, 'with its data directory')
  for (const name of lost) cluster.restart(name)
  await cluster.ready()
  await assertRecovered(cluster)
})

test('shardmasters that lost all disks say so, and are rebuilt from the groups', async () => {
  const masters = cluster.shardmasters()
  const before = await latest()
  await restart(MASTERS, erase)
  await clerkFails(keys[0], /shardmasters' data is missing/)
  const secondIs = state =>
    until(
      `group 2 is ${state}`,
      async () => (await masters.recovery.planRebuild()).groups[1]?.state === state,
    )
  await cluster.kill('kv2-1')
  await secondIs('leaderless')
  cluster.restart('kv2-1')
  await secondIs('reported')
  const abort = new AbortController()
  const watched = cluster.shardmasters().watch(before.num, abort.signal).next()

  const said = await shardctl(0, 'recover', '0', '--yes')
  await assertKeys()
  assert.match(said, 'Switch off first: all former shardmasters')
  const { num, shards, groups } = (await watched).value
  abort.abort()
  assert.equal([num, shards, groups], [6000, before.shards, before.groups])
  assert.match(await shardctl(0, 'history'), /6000 .* rebuild by test/)
  await assertRecovered(cluster)
})

test('--begin-empty acts once, missing data is named everywhere, and the real directories come back', async () => {
  const key = await keyOfSecond()
  const clerk = cluster.clerk()
  const { version } = await clerk.get(key)
  await restart(SECOND, folder => renameSync(folder, `${folder}.real`), ['--begin-empty'])
  await until('it begins empty', async () => (await clerk.get(key).catch(() => 0)) === null)
  await clerk.put(key, 'meanwhile')
  const meanwhile = (await clerk.get(key)).version
  assert.ok(meanwhile > version)

  await restart(SECOND, erase, ['--begin-empty'])
  const why = /the data of group 2 is missing/
  for (const node of cluster.group(2)) {
    for (const path of ['/readyz', `/v1/kv/${key}`, '/v1/keys']) await refuses(node.url + path, why)
    await until('it is logged', () => /the group's data is missing/.test(node.output))
  }
  await refuses(`${cluster.node('kv1-0').url}/v1/kv/${key}`, why)
  await clerkFails(key, why)
  assert.match(await shardctl(0, 'status'), why)
  assert.match(await shardctl(2, 'recover', '2'), 'LOST: all keys of shards')

  await restart(SECOND, folder => {
    erase(folder)
    renameSync(`${folder}.real`, folder)
  })
  for (const { url } of cluster.group(2)) await refuses(`${url}/readyz`, /were replaced/)
  assert.match(await shardctl(0, 'recover', '2', '--yes'), 'LOST: everything that was written')
  await assertKeys()
  await clerk.put(key, key)
  assert.ok((await clerk.get(key)).version > meanwhile)
  const history = await shardctl(0, 'history')
  assert.is(history.match(/began empty/g).length, 1)
  assert.match(history, 'took its directories back')
  await assertRecovered(cluster)
})

test('a node that joins with the id of a running replica says so, and stays out', async () => {
  const real = cluster.node('kv2-1')
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const own = { '--name': 'typo', '--listen': listen, '--peers': null, '--shardmasters': null }
  const flags = [...withFlags(real.fields.args, own), '--join', cluster.shardmasterUrls[0]]
  const typo = new Child('typo').run(
    built(nodeProgram(2), [...flags, '--data', `${real.folder}.typo`]),
  )
  try {
    const why = new RegExp(`--replica 1: replica 2/1 is already running at ${real.url}`)
    for (const path of ['/readyz', '/v1/kv/any']) await refuses(`http://${listen}${path}`, why)
    await until('it is logged', () => why.test(typo.output))
    assert.match(await shardctl(0, 'status', '--endpoints', `http://${listen}`), why)
    await assertRecovered(cluster)
  } finally {
    await typo.kill()
  }
})

test('after these recoveries, a power cut needs no command', async () => {
  const { num } = await latest()
  await restart(
    cluster.nodes.map(({ name }) => name),
    () => undefined,
  )
  await cluster.ready()
  await assertKeys()
  assert.is((await latest()).num, num)
  await assertRecovered(cluster)
})

test.run()
