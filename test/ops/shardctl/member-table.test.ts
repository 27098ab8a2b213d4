// What shardctl shows for a learner, and for a voter pending removal.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Names } from '../../../ops/cluster-state/names.ts'
import { learnerLines, memberTable } from '../../../ops/shardctl/members/table.ts'
import { statusWith } from '../../support/dashboard/node-views.ts'

const test = suite('the table of members')

function saidOf(learner: object): string {
  const machine = {
    shards: [600e6, 400e6].map((bytes, shard) => ({ shard, phase: 'serving', bytes })),
  }
  return learnerLines([
    {
      url: 'a',
      error: null,
      status: statusWith({ gid: 1, role: 'leader', slots: { decided: 90 }, machine }),
    },
    {
      url: 'b',
      error: null,
      status: statusWith({ gid: 1, name: 'kv1b', role: 'stranger', ...learner }),
    },
  ]).join()
}

test("a learner's progress is shown in its snapshot, and then in the log", () => {
  assert.is(saidOf({ snapshot: { bytes: 250e6 } }), 'kv1b learner: 250 of about 1000 MB copied')
  assert.is(saidOf({ snapshot: { bytes: 1010e6 } }), 'kv1b learner: 1010 MB copied')
  assert.match(saidOf({ snapshot: { bytes: 1010e6, total: 2e9 } }), '1010 of about 2000 MB copied')
  assert.is(saidOf({ slots: { decided: 50 } }), 'kv1b learner: 40 slots behind')
})

test('a replica pending removal counts for as long as its leader hears it', () => {
  const said = (silentMicros: number): string => {
    const members = [0, 1, 2].map(replica => ({ replica, silentMicros }))
    const views = ['leader', 'follower'].map((role, replica) => {
      return {
        url: `at ${replica}`,
        error: null,
        status: statusWith({ gid: 1, replica, role, members }),
      }
    })
    return memberTable({ 1: ['at 0', 'at 1', ''] }, views, new Names([]))
  }
  assert.match(said(50_000), 'group 1: 3 of 3 vote: 1 more may fail')
  assert.match(said(2_000_000), 'group 1: 2 of 3 vote: the next failure stops it')
})

test('a leader pending removal counts for as long as its followers are ready', () => {
  const said = (isReady: boolean, third = ''): string => {
    const members = [0, 1, 2].map(replica => ({ replica, silentMicros: null }))
    const views = [0, 1].map(replica => {
      const status = { gid: 1, replica, role: 'follower', leader: 2, isReady, members }
      return { url: `at ${replica}`, error: null, status: statusWith(status) }
    })
    return memberTable({ 1: ['at 0', 'at 1', third] }, views, new Names([]))
  }
  assert.match(said(true), /2 +- +voter, pending removal.*\ngroup 1: 3 of 3 vote: 1 more may fail/)
  assert.match(said(false), 'group 1: no leader')
  assert.match(said(true, 'at 2'), 'group 1: no leader')
})

test.run()
