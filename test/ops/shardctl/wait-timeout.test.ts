// How long shardctl waits for slow operations.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { incomingBytes } from '../../../ops/cluster-state/cluster-view.ts'
import { add } from '../../../ops/shardctl/members/members.ts'
import { CODE, type Session } from '../../../ops/shardctl/session.ts'
import { change } from '../../../ops/shardctl/shards/config.ts'
import { WaitTimeout } from '../../../ops/shardctl/wait-timeout.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusJson, statusWith } from '../../support/dashboard/node-views.ts'

const test = suite('shardctl --wait')

/** The minute in which it gives up, where something gets further in each of the first twenty. */
function minuteOfGivingUp(waitSeconds?: string): number {
  let minute = 0
  const timeout = new WaitTimeout(waitSeconds, () => minute * 60_000)
  for (; !timeout.isOver(); minute++) timeout.note(String(Math.min(minute, 20)))
  return minute
}

test('a wait lasts while there is progress, and five minutes more', () => {
  assert.is(minuteOfGivingUp(), 25)
})

test('an explicit timeout holds regardless of progress', () => {
  assert.is(minuteOfGivingUp('600'), 10)
})

test('chunks of shards and snapshots count as progress, and client writes do not', () => {
  const shards = [
    { shard: 0, phase: 'awaited', bytes: 20 },
    { shard: 0, phase: 'serving', bytes: 4_000 },
  ]
  const views = [{ machine: { shards } }, { snapshot: { bytes: 300 } }, null].map(status => {
    return { url: '', status: status && statusWith(status), error: null }
  })
  assert.is(incomingBytes(views), 320)
})

test('a move is waited for while its one shard comes in for ten minutes', async () => {
  let looks = 0
  const node = await scriptedNode(() => {
    const shards = looks < 5 ? [{ shard: 0, phase: 'awaited', peer: 2, bytes: looks }] : []
    const machine = { config: 6, shards }
    return { status: 200, body: statusJson({ gid: 1, role: 'leader', machine }) }
  })
  const config = { num: 6, shards: [1], groups: { 1: [node.url] }, cause: { op: 'init' }, at: 0 }
  const session = {
    shardmasters: {
      query: async () => config,
      change: async () => config,
      members: async () => ({}),
      plan: async () => ({ warnings: [] }),
    },
    isJson: true,
    // Read once before each look: two minutes pass there, and not while an answer is awaited.
    get token(): string {
      looks += 1
      return ''
    },
  } as unknown as Session
  const now = performance.now.bind(performance)
  performance.now = () => now() + looks * 120_000
  try {
    assert.is(await change(session, { op: 'move', shard: 0, gid: 1 }, { wait: true }), CODE.ok)
  } finally {
    performance.now = now
    await node.close()
  }
})

test('a new replica is waited for while its snapshot comes in for ten minutes', async () => {
  let looks = 0
  const node = await scriptedNode(() => {
    // One node speaks for the group: in the end as the new replica, which has all on its disk.
    const replica = looks < 5 ? 0 : 1
    const voter = { replica, members: [{ replica }], slots: { decided: 9, durable: 9 } }
    const machine = { config: 6, shards: [] }
    const status = { gid: 1, role: 'leader', machine, ...voter, snapshot: { bytes: looks } }
    return { status: 200, body: statusJson(status) }
  })
  const groups = { 1: [node.url] }
  const config = { num: 6, shards: [1], groups, cause: { op: 'init' }, at: 0 }
  const members = async () => {
    looks += 1
    return groups
  }
  const machines = async () => ({ machines: [] })
  const shardmasters = { query: async () => config, change: async () => config, members, machines }
  const session = { shardmasters, isJson: true, token: '' } as unknown as Session
  const now = performance.now.bind(performance)
  performance.now = () => now() + looks * 120_000
  try {
    assert.is(await add(session, '1', node.url, { wait: true }), CODE.ok)
  } finally {
    performance.now = now
    await node.close()
  }
})

test.run()
