// The checker against a brute-force one on tens of thousands of small histories, and its speed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'
import { isLinearizableByForce } from './brute-force.ts'
import { checkHistory } from './checker.ts'
import type { Operation } from './history.ts'
import { randomHistory, spoiled } from './random-history.ts'

const HISTORIES = sized(5_000, 30_000)

const test = suite('linearizability checker')

test('the checker agrees with brute force on small histories, legal and illegal', () => {
  const counts = { legal: 0, illegal: 0, unknown: 0 }
  for (let seed = 1; seed <= HISTORIES; seed++) {
    const random = new Random(seed, 'small')
    const shape = { operations: random.between(2, 6), clients: 3, keys: 1, unknown: 0.25 }
    const honest = randomHistory(random, shape)
    const history = random.chance(0.6) ? spoiled(random, honest) : honest
    const expected = isLinearizableByForce(history)
    const found = checkHistory(history).type
    assert.is(found, expected ? 'linearizable' : 'illegal', `seed ${seed}`)
    if (history === honest) assert.ok(expected, `seed ${seed}: a run of one copy is legal`)
    if (expected) counts.legal += 1
    else counts.illegal += 1
    if (history.some(one => one.outcome === null)) counts.unknown += 1
  }
  assert.ok(counts.legal > HISTORIES / 10, JSON.stringify(counts))
  assert.ok(counts.illegal > HISTORIES / 10, JSON.stringify(counts))
  assert.ok(counts.unknown > HISTORIES / 10, JSON.stringify(counts))
})

test('2,000 operations of 8 clients on one key are checked', () => {
  for (let seed = 1; seed <= sized(1, 4); seed++) {
    const random = new Random(seed, 'large')
    const shape = { operations: 2000, clients: 8, keys: 1, unknown: 0.02 }
    const history = randomHistory(random, shape)
    assert.is(checkHistory(history).type, 'linearizable', `seed ${seed}`)
  }
})

test('a lost write among 2,000 operations is found', () => {
  for (let seed = 1; seed <= sized(1, 4); seed++) {
    const random = new Random(seed, 'lost')
    const history = randomHistory(random, { operations: 2000, clients: 8, keys: 1, unknown: 0 })
    const middle = history.slice(1000).find(one => one.action.op === 'puthash')
    const lost = history.filter(one => one !== middle)
    assert.is(checkHistory(lost).type, 'illegal', `seed ${seed}`)
  }
})

test('a read of an overwritten value is illegal once the newer one was read', () => {
  const none = { type: 'none' } as const
  const base = { client: 'a', key: 'k' }
  const history = [
    { ...base, action: { op: 'put', value: '1', condition: none }, calledAt: 0, returnedAt: 1 },
    { ...base, action: { op: 'put', value: '2', condition: none }, calledAt: 2, returnedAt: 9 },
    { ...base, action: { op: 'get' }, calledAt: 3, returnedAt: 4 },
    { ...base, action: { op: 'get' }, calledAt: 5, returnedAt: 6 },
  ] as const
  const told = (values: readonly string[]) =>
    checkHistory(
      history.map((one, index) => ({
        ...one,
        outcome: { type: 'ok' as const, value: values[index] ?? '', version: 0 },
      })),
    ).type
  assert.is(told(['', '', '1', '2']), 'linearizable')
  assert.is(told(['', '', '1', '1']), 'linearizable')
  assert.is(told(['', '', '2', '1']), 'illegal')
})

test('deletes of unknown outcome are not tried in every order, and each counts once', () => {
  const none = { type: 'none' } as const
  const at = (time: number) => ({ client: 'a', key: 'k', calledAt: time, returnedAt: time + 1 })
  const vanishing = Array.from({ length: 20 }, (_, turn): Operation[] => [
    {
      ...at(4 * turn),
      action: { op: 'put', value: `${turn}`, condition: none },
      outcome: { type: 'ok', value: '', version: turn + 1 },
    },
    { ...at(4 * turn + 2), action: { op: 'get' }, outcome: { type: 'noSuchKey' } },
  ]).flat()
  const unknown = { ...at(0), returnedAt: Number.POSITIVE_INFINITY, outcome: null }
  const verdict = (length: number): string => {
    const deletes = Array.from({ length }, (): Operation => {
      return { ...unknown, action: { op: 'delete', condition: none } }
    })
    return checkHistory([...deletes, ...vanishing], 100_000).type
  }
  assert.is(verdict(20), 'linearizable')
  assert.is(verdict(19), 'illegal')
})

test('a delete of unknown outcome may make room for a put of unknown outcome', () => {
  const base = { client: 'a', key: 'k' }
  const unknown = { ...base, calledAt: 2, returnedAt: Number.POSITIVE_INFINITY, outcome: null }
  const put = (value: string, type: string) => ({ op: 'put', value, condition: { type } })
  const ok = (value: string, version: number) => ({ type: 'ok', value, version })
  const history = [
    { ...base, action: put('1', 'none'), outcome: ok('', 1), calledAt: 0, returnedAt: 1 },
    { ...unknown, action: put('2', 'ifAbsent') },
    { ...base, action: { op: 'get' }, outcome: ok('2', 3), calledAt: 3, returnedAt: 4 },
  ]
  const deletion = { ...unknown, action: { op: 'delete', condition: { type: 'none' } } }
  assert.is(checkHistory([...history, deletion]).type, 'linearizable')
  assert.is(checkHistory(history).type, 'illegal')
})

test('a search that is cut short is undecided, not legal', () => {
  const random = new Random(1, 'cut')
  const history = randomHistory(random, { operations: 200, clients: 8, keys: 1, unknown: 0 })
  assert.is(checkHistory(history, 10).type, 'undecided')
})

test('concurrent writes are tried only in the order of their versions', () => {
  // The first to be called has the highest version, and all overlap.
  const history = Array.from({ length: 20 }, (_, index): Operation => {
    return {
      client: `c${index}`,
      key: 'k',
      action: { op: 'put', value: `${index}`, condition: { type: 'none' } },
      outcome: { type: 'ok', value: '', version: 20 - index },
      calledAt: index,
      returnedAt: 100,
    }
  })
  assert.is(checkHistory(history, 1_000).type, 'linearizable')
})

test.run()
