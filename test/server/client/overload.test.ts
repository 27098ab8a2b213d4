import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Backlog } from '../../../server/client/calls/backlog.ts'
import { Call } from '../../../server/client/calls/call.ts'
import { RetryBudget } from '../../../server/client/calls/retry-budget.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { refusal, scriptedNode } from './scripted-node.ts'

const test = suite('the Clerk under overload')
const shed = (retryAfterMs: number) =>
  refusal(503, 'overloaded', { outcome: 'not_applied', retryAfterMs })
const OK = { status: 200, headers: { etag: '"1"' }, body: '{}' }

for (const [name, answers, expected] of [
  ['is retried under its number', [shed(1), OK], 'ok'],
  ['fails at once if the pause is too long', [shed(600_000)], 'timeout overloaded not_applied'],
  ['stays unknown after a lost attempt', ['reset', shed(600_000)], 'timeout overloaded unknown'],
]) {
  test(`a refused write ${name}`, async () => {
    const put = { op: 'put', key: 'k', value: 'v' }
    for (const write of [clerk => clerk.put('k', 'v'), clerk => clerk.atomic([], [put])]) {
      const node = await scriptedNode((_, count) => answers[count - 1])
      const clerk = new Clerk({ endpoints: [node.url], token: 't', timeoutMs: 60_000 })
      const ending = await write(clerk).then(
        () => 'ok',
        error => `${error.code} ${error.cause.code} ${error.outcome}`,
      )
      await Promise.all([clerk.close(), node.close()])
      const ids = node.got.map(({ headers }) => headers['idempotency-key'])
      assert.equal([ending, ids.length, new Set(ids).size], [expected, answers.length, 1])
    }
  })
}

test('ten successes earn a prompt retry, and a call with time outlasts an empty budget', () => {
  const budget = new RetryBudget()
  const refuse = (leftMs: number) =>
    budget.afterRefusal(new Error('refused'), 200, { leftMs: () => leftMs })
  const retried = () =>
    Array.from({ length: 5_000 }, () => refuse(900)).filter(({ type }) => type === 'again').length
  assert.is(retried(), 1_000)
  for (let count = 0; count < 70; count++) budget.onSuccess()
  assert.is(retried(), 7)
  assert.ok(refuse(10_000).waitMs >= 1_000)
})

/** Runs a backlog in virtual time, at a node that serves a batch of 50 calls every 10 ms. */
function play(rounds: number, keysOf: (round: number) => string[], timeoutMs = 500) {
  const [backlog, queue, calls] = [new Backlog(), { served: 0, servedAt: 0 }, []]
  const seen = { sent: [], late: 0, shed: 0, shedAtOnce: 0 }
  let now = 0
  performance.now = () => now
  try {
    for (let round = 0; round < rounds; round++) {
      for (const key of keysOf(round)) {
        const call = new Call({ op: 'get', key }, { timeoutMs, hasDefaultTimeout: false })
        call.expect(() => seen[now === call.startedAt ? 'shedAtOnce' : 'shed']++)
        call.enter(queue)
        backlog.push(call)
        calls.push(call)
      }
      backlog.shedRefused()
      const sent = backlog.takeBatch(1, 50)?.reads ?? []
      now += 10
      queue.served += 1
      backlog.onServed(10)
      seen.sent.push(...sent.map(({ key }) => key))
      seen.late += sent.filter(call => call.leftMs() < 0).length
    }
  } finally {
    Reflect.deleteProperty(performance, 'now')
    for (const call of calls) call.close()
  }
  return seen
}

const keys = (length: number, round: number) => Array.from({ length }, (_, at) => `${round}/${at}`)

test('at five times the rate of the node, no call is sent late and most are shed at once', () => {
  const { sent, late, shed, shedAtOnce } = play(400, round => keys(250, round))
  assert.equal([sent.length, late], [400 * 50, 0])
  assert.ok(shedAtOnce > 4 * shed, `${shedAtOnce} at once, ${shed} later`)
})

test('a burst that fits in its deadline is sent whole and in order', () => {
  const burst = keys(10_000, 0)
  assert.equal(play(200, round => (round === 0 ? burst : []), 2_100).sent, burst)
})

test('thousands of calls on one key do not hold up another', () => {
  const burst = [...Array(20_000).fill('hot'), 'other']
  assert.ok(play(10, round => (round === 0 ? burst : [])).sent.includes('other'))
})

test.run()
