// More calls at once than a node can take: they wait their turn, unsent, and none is lost or left open.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Call, type NodeAnswer } from '../../../server/client/calls/call.ts'
import { NodeQueue } from '../../../server/client/calls/node-queue.ts'
import { Numbering } from '../../../server/client/calls/numbering.ts'
import { Clerk, ShardglassError } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { configOf, scriptedNode } from './scripted-node.ts'

const test = suite('burst')
const CALLS = 20_000
/** What one replica of a busy machine takes for each write. */
const OP_MS = 0.1

/** Runs one request after the other, each for as long as its operations take. */
function slowed(kv: KvNode): void {
  const { submit } = kv.backend
  let freeAt = 0
  kv.backend.submit = (request, reply) => {
    const ops = request.type === 'writes' ? request.writes.length : 1
    freeAt = Math.max(freeAt, performance.now()) + ops * OP_MS
    setTimeout(() => submit.call(kv.backend, request, reply), freeAt - performance.now())
  }
}

async function outcomeOf(work: Promise<unknown>): Promise<string> {
  try {
    await work
    return 'ok'
  } catch (error) {
    if (error instanceof ShardglassError) return `${error.code} ${error.outcome}`
    throw error
  }
}

test('20,000 puts at once all succeed, each once, within bounded memory', async () => {
  const kv = new KvNode()
  slowed(kv)
  await withServer(kv.app, async server => {
    const url = `http://127.0.0.1:${server.port}`
    const master = await scriptedNode(() => configOf(1, [1, 1], { 1: [url] }))
    const clerk = new Clerk({ shardmasters: [master.url], token: TOKENS.admin })
    const before = process.memoryUsage().rss
    const calls = Array.from({ length: CALLS }, (_, index) =>
      outcomeOf(clerk.put(`key-${index}`, 'v'.repeat(100))),
    )
    const outcomes = new Map<string, number>()
    for (const outcome of await Promise.all(calls)) {
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1)
    }
    assert.equal([...outcomes], [['ok', CALLS]])
    assert.is(kv.backend.data.size, CALLS)
    // Client and node together, with all that the node keeps.
    const grownMb = (process.memoryUsage().rss - before) / 2 ** 20
    assert.ok(grownMb < 500, `${grownMb} MB`)
    await Promise.all([clerk.close(), master.close()])
  })
})

test('a call without a deadline of its own is not late while others are served before it', async () => {
  const kv = await scriptedNode(() => ({ status: 204, headers: { etag: '"1"' } }))
  const answer = kv.answer
  const connections = new Connections({ perNode: 8 })
  const numbering = new Numbering()
  const queue = new NodeQueue({
    base: kv.url,
    connections,
    numbering,
    headers: () => ({}),
    others: null,
    mayCopy: () => false,
  })
  // Calls on one key go one by one, four at a time; each blocks the process for a while.
  kv.answer = (request, count) => {
    const until = performance.now() + 40
    while (performance.now() < until);
    return answer(request, count)
  }
  const submit = async (hasDefaultTimeout: boolean): Promise<NodeAnswer> => {
    const call = new Call(
      { op: 'put', key: 'same', value: 'v' },
      { timeoutMs: 1_000, hasDefaultTimeout },
    )
    const answer = await new Promise<NodeAnswer>(resolve => queue.submit(call, resolve))
    call.close()
    return answer
  }
  const patient = await Promise.all(Array.from({ length: 60 }, () => submit(true)))
  assert.ok(patient.every(({ type }) => type === 'written'))
  const named = await Promise.all(Array.from({ length: 60 }, () => submit(false)))
  const late = named.filter(found => found.type === 'shed' || found.reason === 'timeout')
  assert.ok(late.length > 0, 'a deadline that the caller has named holds')
  await Promise.all([connections.close(), kv.close()])
})

test('a queued call is also not late when its node falls silent and it moves to another', () => {
  const call = new Call({ op: 'get', key: 'a' }, { timeoutMs: 1_000, hasDefaultTimeout: true })
  const silent = { servedAt: 0 }
  call.enter(silent)
  silent.servedAt = performance.now() + 20_000
  const endsAt = call.endsAt()
  call.enter({ servedAt: 0 })
  call.close()
  assert.ok(endsAt > silent.servedAt)
  assert.is(call.endsAt(), endsAt)
})

test.run()
