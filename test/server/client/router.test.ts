// Which replica the Clerk asks when redirects name former leaders.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { problemOf } from '../../../server/client/problem.ts'
import { Router } from '../../../server/client/routing/router.ts'
import { ShardmasterClient } from '../../../server/client/shardmaster/client.ts'
import { configOf, scriptedNode } from './scripted-node.ts'

const test = suite('router')

/** What replica 1 says of its leader 0, from which the rest has turned away, and what 0 says. */
const NAMES_ZERO = { type: 'urn:shardglass:wrong-group', config: 1, gid: 1, leader: 0 }
const KNOWS_NONE = { type: 'urn:shardglass:no-leader' }

test('two replicas that are cut off, of which one names the other, are not asked forever', async () => {
  const servers = ['http://a:1', 'http://b:1', 'http://c:1', 'http://d:1', 'http://e:1']
  const master = await scriptedNode(() => configOf(1, [1, 1], { 1: servers }))
  const shardmasters = new ShardmasterClient({ shardmasters: [master.url], token: 't' })
  const router = new Router(shardmasters)
  await router.refresh()
  const asked = new Set<string>()
  for (let attempt = 0; attempt < 12; attempt++) {
    const target = router.target('k')
    assert.ok(target)
    asked.add(target.base)
    const isFirst = target.base === servers[0]
    router.learn(target, problemOf(isFirst ? 503 : 421, isFirst ? KNOWS_NONE : NAMES_ZERO))
  }
  await shardmasters.close()
  await master.close()
  assert.is(asked.size, servers.length)
})

test('a leader that is named with a newer configuration is asked next, at its new address', async () => {
  let config = configOf(1, [1, 1], { 1: ['http://a:1', 'http://b:1', 'http://c:1'] })
  const master = await scriptedNode(() => config)
  const shardmasters = new ShardmasterClient({ shardmasters: [master.url], token: 't' })
  const router = new Router(shardmasters)
  await router.refresh()
  config = configOf(2, [1, 1], { 1: ['http://a:1', 'http://b:1', 'http://new:1'] })
  const refusal = problemOf(421, { ...NAMES_ZERO, config: 2, leader: 2 })
  const lesson = router.learn(router.target('k')!, refusal)
  await router.refresh()
  await shardmasters.close()
  await master.close()
  assert.equal([lesson, router.target('k')?.base], ['config', 'http://new:1'])
})

const GIVEN_AWAY = problemOf(421, { type: 'urn:shardglass:wrong-group', config: 2, gid: 2 })

/** Group 1 had both shards and has left. It served so long ago, and has refused the shard of key `a` since. */
async function afterLeave(servedMsAgo: number): Promise<Router> {
  let config = configOf(1, [1, 1], { 1: ['http://a:1'] })
  const master = await scriptedNode(() => config)
  const shardmasters = new ShardmasterClient({ shardmasters: [master.url], token: 't' })
  const router = new Router(shardmasters)
  await router.refresh()
  const target = router.target('a')!
  router.onServed(target, performance.now() - servedMsAgo)
  router.learn(target, GIVEN_AWAY)
  config = configOf(2, [2, 2], { 2: ['http://b:1'] })
  await router.refresh()
  await shardmasters.close()
  await master.close()
  return router
}

test('a group that gives shards away is asked for each until it refuses that one', async () => {
  const router = await afterLeave(0)
  assert.is(router.target('a')?.base, 'http://b:1')
  const target = router.target('b')!
  assert.is(target.base, 'http://a:1')
  assert.is(router.learn(target, GIVEN_AWAY), 'elsewhere', 'no shardmaster is needed for that')
  assert.is(router.target('b')?.base, 'http://b:1')
})

test('a former owner that is silent, or has not served for long, is not asked', async () => {
  assert.is((await afterLeave(60_000)).target('b')?.gid, 2)
  const router = await afterLeave(0)
  router.suspect(router.target('b')!)
  assert.is(router.target('b')?.gid, 2)
})

test('a node that lags behind the configuration is left to find the owner, and no other one is', async () => {
  const router = await afterLeave(60_000)
  const lags = problemOf(421, { type: 'urn:shardglass:wrong-group', config: 1, gid: 1 })
  router.learn(router.target('a')!, lags)
  assert.equal(router.headersFor('http://b:1'), {})
  assert.equal(router.headersFor('http://a:1'), { 'shardglass-direct': '1' })
})

test('a key that no group owns is not sent to the shardmasters, whose addresses are under gid 0', async () => {
  const config = configOf(1, [0, 0], {})
  const moved = { ...JSON.parse(config.body), addresses: { 0: ['http://shardmaster:1'] } }
  const master = await scriptedNode(() => ({ ...config, body: JSON.stringify(moved) }))
  const shardmasters = new ShardmasterClient({ shardmasters: [master.url], token: 't' })
  const router = new Router(shardmasters)
  await router.refresh()
  await shardmasters.close()
  await master.close()
  assert.is(router.target('k'), null)
  assert.match(router.whyNoTarget().message, 'no group owns')
})

test.run()
