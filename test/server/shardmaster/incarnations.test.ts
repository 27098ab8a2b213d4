// Data that is missing: a group that comes back with empty disks, and shardmasters that did.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message } from '../../../server/base/contract.ts'
import { GROUP_SILENT_MS, HISTORY_MISSING_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { Group } from './group.ts'

const test = suite('missing data')
type Poll = Extract<Message, { type: 'configPoll' }>
const SIZES = [{ shard: 0, keys: 1, bytes: 1 }]

class Masters extends Group {
  override rules = fixedRules(RULES.at(-1))

  /** What group 1 is told when it asks: numbers of configurations, and what is said of its data. */
  poll(poll: Partial<Poll>, replica = 0): string {
    const { sends } = this.replicas[replica] ?? this.first
    sends.length = 0
    const asked = { type: 'configPoll', after: -1, sizes: [], ...poll } as const
    this.replicas[replica]?.receive({ gid: 1, replica: 0 }, asked)
    const told = sends.map(({ message }) => message).find(({ type }) => type === 'configs')
    this.settle()
    if (told?.type !== 'configs') return 'nothing'
    return [...told.configs.map(({ num }) => num), ...(told.data ? [told.data] : [])].join(' ')
  }
}

/** Group 1 has joined, and is known by its data `one`. */
function known(replicas = 1): Masters {
  const masters = new Masters({ replicas })
  masters.begin()
  masters.join(1)
  masters.join(2)
  assert.is(masters.poll({ life: 'one', sizes: SIZES }), '0 1 2')
  return masters
}

test('a group that comes back without its data is told of no configuration', () => {
  const masters = known(2)
  for (const replica of [0, 1]) {
    assert.is(masters.poll({ life: 'two' }, replica), 'other')
    assert.is(masters.poll({}, replica), 'nothing', 'before it has said who it is')
  }
  assert.is(masters.poll({ life: 'one', after: 1 }), '2')
})

test('a replica recovered by force is recognised once the others are silent', () => {
  const masters = known()
  masters.poll({ life: 'one', after: 2, sizes: SIZES })
  assert.is(masters.poll({ life: 'one+1.aa', after: 1 }), 'other', 'the others were heard just now')
  masters.pass(GROUP_SILENT_MS)
  assert.is(masters.poll({ life: 'one+1.aa', after: 1 }), '2')
  assert.is(masters.poll({ life: 'one', after: 1 }), 'other', 'they come back')
  assert.is(masters.poll({ life: 'one+1.bb', after: 1 }), 'other', 'another one did the same')
})

test('of two incarnations that report at once, the first is recognised', () => {
  const masters = new Masters()
  masters.begin()
  masters.join(1)
  const asked = { type: 'configPoll', after: -1, sizes: SIZES } as const
  for (const life of ['one', 'two'])
    masters.first.receive({ gid: 1, replica: 0 }, { ...asked, life })
  masters.settle()
  assert.is(masters.poll({ life: 'two' }), 'other')
  assert.is(masters.poll({ life: 'one' }), '0 1')
})

test('a group that has left may join again with other disks', () => {
  const masters = known()
  masters.leave(1)
  assert.is(masters.poll({ life: 'two' }), '3')
  masters.join(1)
  assert.is(masters.poll({ life: 'two', sizes: SIZES }), '3 4')
  assert.is(masters.poll({ life: 'one' }), 'other')
})

test('shardmasters that lack what a group knows change nothing, and say why', () => {
  const masters = known()
  const hear = (after: number): string => masters.poll({ life: 'one', after })
  hear(7)
  const joins = (gid: number): string => {
    const reply = masters.join(gid)
    return reply?.type === 'refused' ? reply.detail : (reply?.type ?? 'nothing')
  }
  assert.is(joins(3), 'notLeader', 'a leader that was deposed hears that, too')
  masters.pass(HISTORY_MISSING_MS)
  hear(7)
  assert.match(joins(4), /group 1 is at configuration 7.*data is missing/)
  const told = masters.first.events.filter(({ type }) => type === 'historyMissing')
  assert.equal(told, [{ type: 'historyMissing', gid: 1, config: 7, latest: 2 }])
  hear(2)
  assert.match(joins(4), /data is missing/, 'its new leader has not heard of that one')
  hear(-1)
  assert.is(joins(4), 'config')
})

test.run()
