// The lock checker on short histories with known verdicts.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { leaseViolations } from './leases.ts'

const test = suite('lock checker')

const record = (type, version, calledAt, returnedAt = calledAt + 1) => ({
  ...{ type, version, calledAt, returnedAt },
})
const granted = (version, ttlMs, ...times) => ({ ...record('granted', version, ...times), ttlMs })

for (const [name, violations, ...later] of [
  ['a successor after the TTL', 0, granted(2, 10, 99)],
  ['a successor within the TTL', 1, granted(2, 10, 98)],
  ['a successor that asked early and was granted late', 0, granted(2, 10, 5, 100)],
  ['a successor after a release', 0, record('released', 1, 20), granted(2, 10, 21)],
  ['a release that came too late', 1, granted(2, 10, 21), record('released', 1, 30)],
  ["a successor after another holder's release", 1, record('released', 3, 9), granted(2, 10, 21)],
  ['a refused renewal within the TTL', 1, record('lost', 1, 50)],
  ['a refused renewal after the TTL', 0, record('lost', 1, 100)],
  ['a late short renewal that cut a long one', 1, granted(1, 3, 10, 40), granted(2, 10, 50)],
  ['a successor within a renewal', 1, granted(1, 100, 50), granted(2, 10, 120)],
  ['a revival', 1, record('released', 1, 5), granted(2, 10, 20), granted(1, 10, 200)],
]) {
  test(`${name} is ${violations === 0 ? 'accepted' : 'a violation'}`, () => {
    assert.is(leaseViolations([granted(1, 100, 0), ...later]).length, violations)
  })
}

test.run()
