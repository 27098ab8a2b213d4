// A Clerk whose shardmasters were all replaced since it last asked: calls wait for the new ones.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Router } from '../../../server/client/routing/router.ts'
import { ShardmasterClient } from '../../../server/client/shardmaster/client.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { configOf, scriptedNode } from './scripted-node.ts'

const test = suite('a Clerk whose shardmasters are gone')
runInVirtualTime(test)

for (const fault of ['reset', 'silence']) {
  test(`after a ${fault}, nodes name the new shardmasters before the query times out`, async () => {
    const successor = await scriptedNode(() => configOf(2, [1], { 1: [member.url] }))
    const body = JSON.stringify({ groups: { 0: [successor.url] } })
    const member = await scriptedNode(() => ({ status: 200, body }))
    const old = await scriptedNode(() => configOf(1, [1], { 1: [member.url] }))
    const shardmasters = new ShardmasterClient({ shardmasters: [old.url], token: 't' })
    const router = new Router(shardmasters)
    try {
      await router.latest({})
      old.answer = () => fault
      assert.is(await router.refresh(), null)
      await until('the new one', async () => (await router.latest({})).num === 2, 2_000)
    } finally {
      await Promise.all([shardmasters, old, member, successor].map(one => one.close()))
    }
  })
}

test.run()
