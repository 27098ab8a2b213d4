// The check of a restricted token's leases, in the log.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Rights } from '../../../../server/base/rights.ts'
import { spanOfPrefix, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { guarded } from '../../../../server/shardkv/keyspaces/lease-guard.ts'
import { DirectedKeyspace, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite('lease guard')
const rights = Rights.of({ permissions: [{ access: 'write', prefix: 'own/' }] })
const own = call => guarded(call, rights.unwritable)
const ATTACH = own(txnOf(put('own/a', 'v', 1n)))
const REVOKE = own({ type: 'revoke', lease: 1n })
const outcomeOf = result => result.failure ?? result.type ?? result

function leased(version?) {
  const space = new DirectedKeyspace(version)
  space.call({ type: 'grant', lease: 1n, seconds: 3_600 })
  return space
}

test('a key on either side that is attached earlier in the same batch denies the lease', () => {
  for (const key of ['own', 'own0']) {
    const space = leased()
    const results = space.batch([ATTACH, txnOf(put(key, 'v', 1n)), ATTACH, REVOKE])
    assert.equal(results.map(outcomeOf), ['done', 'done', 'denied', 'denied'])
    assert.is(space.get(key), 'v')
  }
})

test('keys under a tombstone do not count, and too many of them fail the call', () => {
  for (const [keys, outcome] of [
    [200, 'done'],
    [3_500, 'tooMuchWork'],
  ]) {
    const space = leased()
    space.fill(keys, 1n)
    assert.is(outcomeOf(space.call(REVOKE)), 'denied')
    space.write(remove(spanOfPrefix('')))
    while (space.status.isDeleting) space.shards.pass(500)
    assert.is(outcomeOf(space.call(ATTACH)), outcome)
  }
})

test('many leases and many prefixes cost no seek for each pair, and a key in any gap denies', () => {
  const prefixes = Array.from({ length: 30 }, (_, at) => `p${at + 10}/`)
  const { unwritable } = Rights.of({
    permissions: prefixes.map(prefix => ({ access: 'write', prefix })),
  })
  const space = new DirectedKeyspace()
  const puts = Array.from({ length: 128 }, (_, at) => {
    space.call({ type: 'grant', lease: BigInt(at + 1), seconds: 3_600 })
    return put(prefixes[at % prefixes.length] + at, 'v', BigInt(at + 1))
  })
  const call = guarded(txnOf(...puts), unwritable)
  assert.equal([space.call(call), space.call(call)].map(outcomeOf), ['done', 'done'])
  for (const { from } of unwritable) {
    space.write(put(from || 'a', 'v', 15n))
    assert.is(outcomeOf(space.call(call)), 'denied', from)
    space.write(put(from || 'a', 'v'))
  }
})

test('a group below cluster version 7 refuses a guarded call, and does not run it unguarded', () => {
  const space = leased(6)
  assert.is(outcomeOf(space.call(ATTACH)), 'requestMismatch')
  assert.is(space.get('own/a'), null)
})

test.run()
