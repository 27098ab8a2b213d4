// A read of a narrow span's changes skips the other keys' history, and none of its own.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { Budget } from '../../../../server/shardkv/keyspaces/budget.ts'
import { isInSpan, spanOfPrefix } from '../../../../server/shardkv/keyspaces/calls.ts'
import { readChanges } from '../../../../server/shardkv/keyspaces/quiet-spans.ts'
import { EVERYTHING, Rows } from '../../../../server/shardkv/keyspaces/rows.ts'
import { DirectedKeyspace, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite('quiet spans')
const QUIET = spanOfPrefix('q/')
/** More changes than a page has. */
const NOISE = 3_500

function read(space: DirectedKeyspace, span) {
  const entries = []
  let pages = 0
  for (let start = { revision: 2, sub: 0 }; start.revision <= space.status.revision; pages++) {
    const { changes, next } = space.call(space.changes(0, { ...span, start }))
    entries.push(...changes.map(({ entry }) => entry))
    start = next
    space.shards.skip(1)
  }
  const events = entries.filter(({ key }) => isInSpan(key, QUIET))
  return { pages, events: events.map(one => `${one.key} ${one.modRevision} ${one.version}`) }
}

test('each kind of change ends the skip, also if its key has changed again', () => {
  const space = new DirectedKeyspace()
  const many = lease => Array.from({ length: 100 }, (_, at) => put(`q/many/${at}`, 'v', lease))
  space.call({ type: 'grant', lease: 1n, seconds: 3_600 })
  const changes = [
    () => space.write(put('q/a')),
    () => space.write(put('q/a')),
    () => space.write(remove(spanOfPrefix('q/a'))),
    () => space.write(...many(0n)),
    () => space.write(remove(spanOfPrefix('q/many/'))),
    () => space.write(...many(1n)),
    () => space.call({ type: 'revoke', lease: 1n }),
    () => space.write(put('q/a')),
  ]
  for (const change of changes) {
    space.fill(NOISE)
    change()
  }
  const { events } = read(space, EVERYTHING)
  assert.is(events.length, 404)
  assert.equal(read(space, QUIET).events, events)
})

test('a long history without a change of the span takes one page', () => {
  const space = new DirectedKeyspace()
  space.fill(3 * NOISE)
  const { revision } = space.write(put('q/a'))
  assert.equal(read(space, QUIET), { pages: 2, events: [`q/a ${revision} 1`] })
})

test('a few quiet keys spare a page the other changes, unless one of them changes in it', () => {
  const space = new DirectedKeyspace()
  space.write(put('q/a'))
  const call = space.changes(space.status.revision + 1, QUIET)
  space.fill(1_000)
  const page = () => {
    const rows = new Rows(1, 1, space.shards.life(space.gid).store)
    const budget = new Budget(NOISE)
    const view = { rows, header: rows.header(), rules: RULES.at(-1), time: 0 }
    return { ...readChanges(view, call, budget), spent: budget.spent }
  }
  const quiet = page()
  assert.equal([quiet.changes, quiet.next], [[], { revision: space.status.revision + 1, sub: 0 }])
  assert.ok(quiet.spent < 50, `${quiet.spent} rows`)
  space.write(put('q/a'))
  assert.is(page().changes.length, 1)
})

test('a span with too many keys to examine is read page by page', () => {
  const space = new DirectedKeyspace()
  space.fill(NOISE)
  const from = space.status.revision + 1
  for (let left = NOISE / 100; left > 0; left--)
    space.write(...Array.from({ length: 100 }, (_, at) => put(`a${at}`)))
  space.write(put('z'))
  const span = { from: 'k', to: '' }
  const first = space.call(space.changes(from, span))
  const second = space.call(space.changes(0, { ...span, start: first.next }))
  assert.equal([first.changes.length, second.changes.length], [0, 1])
})

test.run()
