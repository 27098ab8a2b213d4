// A further page of a range is read without a confirmation of the leader, and nothing else is.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { scanOf, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { EVERYTHING } from '../../../../server/shardkv/keyspaces/rows.ts'
import { DirectedKeyspace, keyOf, put } from '../../../support/core/directed-keyspace.ts'

const test = suite('further pages')

function filled() {
  const space = new DirectedKeyspace()
  space.fill(10)
  const { revision } = space.status
  space.write(put(keyOf(9), 'later'))
  const page = { ...scanOf(EVERYTHING), revision, cursor: { key: keyOf(8), hop: null } }
  return { space, page }
}

/** The replica asks its state machine for a read only under a confirmation. */
function read(space: DirectedKeyspace, ...calls) {
  const { machine } = space.shards.life(space.gid)
  let isConfirmed = false
  machine.read = (...parts) => {
    isConfirmed = true
    return Object.getPrototypeOf(machine).read.apply(machine, parts)
  }
  const [result] = space.batch(calls)
  return { isConfirmed, result }
}

test('a further page is read at once, as of its revision', () => {
  const { space, page } = filled()
  const { isConfirmed, result } = read(space, txnOf(page))
  const values = result.outcome.outcomes[0].page.entries.map(({ value }) => String(value))
  assert.equal([isConfirmed, values], [false, ['v', 'v']])
})

test('a read that may show anything current awaits a confirmation', () => {
  const { space, page } = filled()
  const current = scanOf(EVERYTHING)
  const compare = {
    ...EVERYTHING,
    target: 'version',
    relation: 'greater',
    number: 0n,
    value: Buffer.alloc(0),
  }
  const batches = {
    'a first page': [txnOf({ ...page, cursor: null })],
    'the current revision': [txnOf({ ...page, revision: 0 })],
    'a revision that this leader lacks': [txnOf({ ...page, revision: page.revision + 2 })],
    'a second operation': [txnOf(page, current)],
    'a comparison': [{ ...txnOf(page), compares: [compare] }],
    'a second call': [txnOf(page), txnOf(current)],
  }
  for (const [name, calls] of Object.entries(batches))
    assert.ok(read(space, ...calls).isConfirmed, name)
})

test.run()
