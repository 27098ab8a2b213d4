// Which nodes `shardctl status` queries.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Session } from '../../../ops/shardctl/session.ts'
import { status } from '../../../ops/shardctl/shards/config.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusJson } from '../../support/dashboard/node-views.ts'

const test = suite('shardctl status')

function leaderWith(gid: number, phase: string, peer: number) {
  const shards = [{ shard: 0, phase, config: 7, peer, keys: 1, bytes: 9 }]
  const body = statusJson({ gid, replica: 0, role: 'leader', machine: { config: 7, shards } })
  return scriptedNode(() => ({ status: 200, body }))
}

test('a group that has left is asked for as long as a shard is awaited from it', async () => {
  const [giver, taker] = [await leaderWith(1, 'serving', 2), await leaderWith(2, 'awaited', 1)]
  const query = async (num = 7) => {
    const groups = { ...(num === 6 ? { 1: [giver.url] } : {}), 2: [taker.url] }
    return { num, shards: [2], groups, cause: { op: 'init' }, at: 0 }
  }
  const known = { givenMasters: [], knownNodes: [], isJson: true, token: '' }
  try {
    await status({ shardmasters: { query }, ...known } as unknown as Session)
    assert.equal([giver.got.length, taker.got.length], [1, 1])
  } finally {
    await Promise.all([giver.close(), taker.close()])
  }
})

test.run()
