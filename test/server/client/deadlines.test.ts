// Every call ends at its deadline or its abort, wherever it is waiting. All other timeouts are far away.

import { getEventListeners } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type CallOptions, Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { until } from '../../support/until.ts'
import { configOf, refusal, scriptedNode } from './scripted-node.ts'

const test = suite('deadlines and abort signals')
const PUT = { op: 'put', key: 'k', value: 'v' } as const
const PATIENT = { token: 't', timeoutMs: 3_600_000, attemptTimeoutMs: 3_600_000 }

function keyCalls(clerk: Clerk, options: CallOptions): Record<string, Promise<unknown>> {
  return {
    get: clerk.get('k', options),
    put: clerk.put('k', 'v', options),
    delete: clerk.delete('k', options),
    touch: clerk.touch('k', 1_000, options),
    add: clerk.add('k', 1, options),
    putHash: clerk.putHash('k', 'v', options),
    cas: clerk.cas('k', 'v', 1, options),
    batch: clerk.batch([PUT], options).then(([result]) => Promise.reject(result.error)),
    atomic: clerk.atomic([], [PUT], options),
    transactRead: clerk.transact(t => t.get('k'), options),
    transactWrite: clerk.transact(async t => t.put('k', 'v'), options),
    list: clerk.list(options).next(),
    count: clerk.count(options),
  }
}

async function expectEnds(
  start: (options: CallOptions) => Record<string, Promise<unknown>>,
  isWaiting: () => boolean,
) {
  const begin = (options: CallOptions) => {
    const codes: Record<string, string> = {}
    const calls = Object.entries(start(options)).map(async ([name, call]) => {
      codes[name] = 'waiting'
      codes[name] = await call.then(String, error => error.code)
    })
    const others = (code: string) => Object.entries(codes).filter(([, own]) => own !== code)
    return { others, ended: Promise.all(calls) }
  }
  const abort = new AbortController()
  const during = begin({ signal: abort.signal })
  await until('the calls wait', isWaiting)
  assert.is(getEventListeners(abort.signal, 'abort').length, 1)
  abort.abort()
  const before = begin({ signal: abort.signal })
  await nextTurn()
  assert.equal([during.others('aborted'), before.others('aborted')], [[], []])
  const timed = begin({ timeoutMs: 50 })
  await timed.ended
  assert.equal(timed.others('timeout'), [])
}

for (const place of ['the first configuration', 'a node', 'a newer configuration', 'a retry']) {
  test(`calls on keys end while they wait for ${place}`, async () => {
    const node = await scriptedNode(({ target }) => {
      if (place === 'a retry') return refusal(503, 'overloaded')
      if (place === 'a node' || target.startsWith('/v1/keys')) return 'silence'
      return refusal(421, 'wrong-group', { config: 9, gid: 2 })
    })
    const master = await scriptedNode(() => configOf(1, [1, 1], { 1: [node.url] }))
    const clerk = new Clerk({ shardmasters: [master.url], ...PATIENT })
    try {
      if (place !== 'the first configuration') await clerk.config()
      master.answer = () => 'silence'
      const asked = place.endsWith('configuration') ? master : node
      await expectEnds(
        options => keyCalls(clerk, options),
        () => asked.got.length > 1,
      )
    } finally {
      await Promise.all([clerk.close(), node.close(), master.close()])
    }
  })
}

test('calls to silent shardmasters end', async () => {
  const master = await scriptedNode(() => 'silence')
  const settings = { shardmasters: [master.url], ...PATIENT }
  const [clerk, masters] = [new Clerk(settings), new ShardmasterClient(settings)]
  const start = (options: CallOptions) => ({
    config: clerk.config(options),
    leave: masters.leave(1, options),
    moves: masters.moves([{ shard: 0, gid: 1 }], options),
    plan: masters.plan({ op: 'leave', gid: 1 }, options),
    balance: masters.planBalance('load', options),
    history: masters.history(1, options),
    members: masters.members(options),
    upgrade: masters.upgrade(options),
    finish: masters.finishUpgrade([], options),
  })
  await expectEnds(start, () => master.got.length > 0).finally(() =>
    Promise.all([clerk.close(), masters.close(), master.close()]),
  )
})

test('an aborted list yields no more keys of its page', async () => {
  const keys = ['a', 'b'].map(key => ({ key, version: 1 }))
  const node = await scriptedNode(() => ({
    status: 200,
    body: JSON.stringify({ keys, next: null }),
  }))
  const clerk = new Clerk({ endpoints: [node.url], ...PATIENT })
  const abort = new AbortController()
  const list = clerk.list({ signal: abort.signal })
  await list.next()
  abort.abort()
  const end = await list.next().catch(error => error.code)
  await Promise.all([clerk.close(), node.close()])
  assert.is(end, 'aborted')
})

test.run()
