import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CircuitBreaker } from '../../../ops/archive/circuit-breaker.ts'
import type { Found } from '../../../ops/archive/client.ts'
import { until } from '../../support/until.ts'

const test = suite('circuit breaker of the archive client')

const late: Found<number> = { type: 'failed', code: 'timeout', reason: 'late' }
const refused: Found<number> = { type: 'failed', code: 'unreachable', reason: 'not there' }
const found: Found<number> = { type: 'found', value: 7 }
const codeOf = (answer: Found<number>) => (answer.type === 'failed' ? answer.code : answer.type)

let nowMs = 0
let asked = 0
let breaker: CircuitBreaker

/** Asks an archive that takes so long for that answer. */
const ask = (answer: Found<number>, ms: number) => {
  return breaker.call<number>(() => {
    asked += 1
    return new Promise<Found<number>>(done => setTimeout(() => done(answer), ms))
  })
}

test.before.each(() => {
  nowMs = 0
  asked = 0
  breaker = new CircuitBreaker(() => nowMs)
})

test('after one query timed out, the next fails without waiting', async () => {
  assert.is(codeOf(await ask(late, 300)), 'timeout')
  for (let times = 0; times < 5; times++) {
    const startedAt = performance.now()
    assert.is(codeOf(await ask(found, 0)), 'timeout')
    assert.ok(performance.now() - startedAt < 250)
  }
  assert.is(asked, 1)
})

test('after a pause one trial query is sent, and its response closes the breaker', async () => {
  await ask(late, 300)
  nowMs = 5_000
  assert.equal(await ask(found, 0), found)
  assert.equal(await ask(found, 0), found)
  assert.is(asked, 3)
})

test('the trial query has a short timeout, and no other is sent with it', async () => {
  await ask(late, 300)
  nowMs = 5_000
  const startedAt = performance.now()
  const tried = ask(late, 1_000)
  assert.is(codeOf(await ask(found, 0)), 'timeout')
  assert.is(codeOf(await tried), 'timeout')
  assert.ok(performance.now() - startedAt < 800)
  assert.is(asked, 2)
})

test('a response that is too late for the trial query still closes the breaker for the next', async () => {
  await ask(late, 300)
  nowMs = 5_000
  assert.is(codeOf(await ask(found, 400)), 'timeout')
  await until('the silence is over', async () => codeOf(await ask(found, 0)) === 'found')
})

test('an archive that is not there costs no wait, and is asked every time', async () => {
  assert.is(codeOf(await ask(refused, 0)), 'unreachable')
  assert.is(codeOf(await ask(refused, 0)), 'unreachable')
  assert.equal(await ask(found, 0), found)
  assert.is(asked, 3)
})

test('an open breaker names the failure that opened it', async () => {
  await ask(refused, 300)
  assert.equal([await ask(found, 0), asked], [refused, 1])
})

test('a slow refusal counts as a response', async () => {
  const no: Found<number> = { type: 'failed', code: 'refused', reason: 'not yours' }
  assert.is(codeOf(await ask(no, 300)), 'refused')
  assert.equal(await ask(found, 0), found)
})

test.run()
