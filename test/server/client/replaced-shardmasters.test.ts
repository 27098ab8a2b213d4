// A Clerk whose shardmasters were all replaced since it last asked: calls wait for the new ones.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Router } from '../../../server/client/routing/router.ts'
import type { ShardmasterClient } from '../../../server/client/shardmaster/client.ts'
import { until } from '../../support/until.ts'

const test = suite('a Clerk whose shardmasters are gone')
const CONFIG = { shards: [1], groups: { 1: ['http://a'] }, partitioner: 'hash', cause: {}, at: 0 }

test('nodes are asked for the new shardmasters before the query to the old ones times out', async () => {
  const asked: (readonly string[])[] = []
  let num = 0
  const shardmasters = {
    query: async (_num: number, { timeoutMs }: { timeoutMs?: number }) => {
      num += 1
      if (num > 1) await until('nodes are asked', () => asked.length > 0, timeoutMs)
      return { ...CONFIG, num }
    },
    findBy: async (nodes: readonly string[]) => asked.push(nodes) > 0,
  }
  const router = new Router(shardmasters as unknown as ShardmasterClient)
  await router.latest({})
  assert.is(await router.refresh(), null)
  assert.equal([asked, (await router.latest({}))?.num], [[['http://a']], 2])
})

test.run()
