// Group 2 has left the configuration, and serves the only shard until group 1 has it.

import '../../../support/steady-clock.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFeed } from '../../../../server/http/watch/cluster-feed.ts'
import type { ShardkvRequest } from '../../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { eventually } from '../../../lab/chaos/command.ts'

const test = suite('changes of a group that has left')
const ANSWER_MS = 10
const DEPARTED_MS = 1_000
/** They take longer than a group without shards is asked. */
const CHANGES = (1.5 * DEPARTED_MS) / ANSWER_MS

/** Group 2 has one more change each time. */
function replyTo(request: ShardkvRequest): ShardkvReply {
  if (request.type !== 'changes')
    return { type: 'listed', shards: [], entries: [], isWhole: true, givers: [2] }
  if (request.gid === 1) return { type: 'changes', served: [], changes: [] }
  const place = { shard: 0, version: (request.after[0]?.[1] ?? 0) + 1 }
  return { type: 'changes', served: [place], changes: [{ ...place, key: 'k', value: null }] }
}

async function assertHeard(
  changes: number,
  answer: (request: ShardkvRequest) => ShardkvReply | null,
): Promise<void> {
  const call = (request: ShardkvRequest) =>
    pause(ANSWER_MS, { reply: answer(request), isDefinite: true, attempts: [], tries: 1 })
  const cluster = () => ({ shards: 1, gids: [1] })
  const feed = new ClusterFeed({ gateway: { call }, cluster, departedMs: DEPARTED_MS })
  let heard = 0
  const listener = { prefix: '', onChanges: () => (heard += 1), onLost: () => undefined }
  feed.join(listener)
  const hasHeard = await eventually(() => heard >= changes, 10_000)
  feed.leave(listener)
  assert.ok(hasHeard, `${heard} changes`)
}

test('a watch finds a group that has left, and follows it for as long as it serves', () => {
  // It is named only once: from then on its own replies must keep it polled.
  let lists = 0
  return assertHeard(CHANGES, request =>
    request.type === 'list' && lists++ > 0 ? null : replyTo(request),
  )
})

test('a group that has left is followed again after a long silence, since its shard is awaited', async () => {
  let silentUntil: number | null = null
  await assertHeard(1, request => {
    if (request.type !== 'changes' || request.gid === 1 || !request.isPatient)
      return replyTo(request)
    silentUntil ??= performance.now() + 1.5 * DEPARTED_MS
    return performance.now() < silentUntil ? null : replyTo(request)
  })
})

test.run()
