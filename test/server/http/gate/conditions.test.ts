import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  conditionalRead,
  conditionsOf,
  configConditionsOf,
  fulfilledBy,
  isNever,
} from '../../../../server/http/gate/headers.ts'
import { WebExchange } from '../../../support/http/web-exchange.ts'

const test = suite('conditions')

const exchange = (headers: Record<string, string>) =>
  new WebExchange(new Request('http://localhost/', { headers }))
const codeOf = (found: unknown) => (found as { code?: string } | null)?.code ?? null

const version = (number: number) => ({ type: 'ifVersion', version: number }) as const
const ABSENT = { type: 'ifAbsent' } as const

test('a condition is read as it is written: one version, several, any, or none', () => {
  const of = (header: string) => conditionsOf(exchange({ 'if-match': header }))
  assert.equal(conditionsOf(exchange({})), { first: { type: 'none' }, others: [] })
  assert.equal(of('"7"'), { first: version(7), others: [] })
  assert.equal(of('"0"'), { first: ABSENT, others: [] }, 'version 0 is absent')
  assert.equal(of('*'), { first: { type: 'ifPresent' }, others: [] })
  assert.equal(of('"7", "8","0"'), { first: version(7), others: [version(8), ABSENT] })
  assert.equal(of('W/"7", "8"'), { first: version(8), others: [] })
  const weak = of('W/"7"')
  assert.ok('first' in weak && isNever(weak.first) && weak.others.length === 0)
  const absent = conditionsOf(exchange({ 'if-none-match': '*' }))
  assert.equal(absent, { first: ABSENT, others: [] })
})

test('a condition that is not a version is refused', () => {
  const nonsense: Record<string, string>[] = [
    ...['7', '"x"', 'w/"7"', '"7" "8"', '"7",', '""', '"-1"', '"1.5"', '"7"x', '*, "7"'].map(
      value => ({ 'if-match': value }),
    ),
    { 'if-match': '"9007199254740992"' },
    { 'if-none-match': '"7"' },
    { 'if-match': '"7"', 'if-none-match': '*' },
  ]
  for (const headers of nonsense) {
    assert.is(codeOf(conditionsOf(exchange(headers))), 'bad-request', JSON.stringify(headers))
  }
})

test('of several conditions the one that a version fulfils is found', () => {
  const conditions = [version(3), ABSENT, version(5)]
  assert.equal(fulfilledBy(5, conditions), version(5))
  assert.equal(fulfilledBy(0, conditions), ABSENT)
  assert.is(fulfilledBy(4, conditions), undefined)
})

test('conditions on configuration numbers are parsed the same way', () => {
  const of = (header: string) => configConditionsOf(exchange({ 'if-match': header }))
  assert.is(configConditionsOf(exchange({})), null)
  assert.equal(of('"config-12"'), { first: 12, others: [] })
  assert.equal(of('"config-12", W/"config-13", "config-14"'), { first: 12, others: [14] })
  for (const value of ['"12"', 'config-12', '*', '"config--1"']) {
    assert.is(codeOf(of(value)), 'bad-request', value)
  }
})

test('a read compares weakly with If-None-Match, and strongly with If-Match', () => {
  const answer = { status: 200, headers: [], body: 'v' }
  const statusFor = (name: string, value: string) =>
    conditionalRead(exchange({ [name]: value }), answer, '"7"')?.status ?? 412
  for (const known of ['"7"', 'W/"7"', '*', '"1", W/"7"', '"1","7"', 'x, "7"', '"7-gzip"']) {
    assert.is(statusFor('if-none-match', known), 304, known)
  }
  for (const other of ['"1"', '7', 'w/"7"', '"7-other"', '']) {
    assert.is(statusFor('if-none-match', other), 200, other)
  }
  for (const match of ['"7"', '*', '"1", "7"']) assert.is(statusFor('if-match', match), 200, match)
  for (const other of ['"1"', 'W/"7"', '7']) assert.is(statusFor('if-match', other), 412, other)
})

test.run()
