import assert from 'node:assert/strict'
import { suite } from 'uvu'
import {
  kindText,
  plainCause,
  plainEvent,
  plainReplicaChange,
  plainTimelineText,
} from '../../dashboard/views/plain-words.ts'
import { Names } from '../../ops/cluster-state/names.ts'

const test = suite('stored texts in plain words')

test('the cause of a configuration is reworded, and a person’s reason is not', () => {
  for (const [stored, shown] of [
    [
      'join of group 1 by controller (group 1 has started, so it joins)',
      'group 1 added by the controller',
    ],
    ['leave of group 2 by ann (join of group 3)', 'group 2 removed by ann (join of group 3)'],
    [
      'move of shard 5 to group 2 by ann (by balancer)',
      'shard 5 moved to group 2 by ann (by balancer)',
    ],
    ['moves of 1,024 shards by balancer', '1,024 shards moved by the balancer'],
    ['moves of 1 shard by controller-2', '1 shard moved by controller-2'],
    ['membership change of the shardmasters', 'replicas of the shardmasters changed'],
    ['a cause of a later release', 'a cause of a later release'],
  ]) {
    assert.equal(plainCause(stored), shown)
    assert.equal(
      plainEvent(`Configuration 3: ${stored}; 2 shards reassigned. Configuration 4: ${stored}.`),
      `Configuration 3: ${shown}; 2 shards reassigned. Configuration 4: ${shown}.`,
    )
  }
})

test('a replica goes by its name, or else by its number and group', () => {
  const names = new Names([{ url: 'https://a:4100', name: 'sm1' }])
  assert.equal(plainReplicaChange('0/0 at https://a:4100', names), 'sm1 at a:4100')
  assert.equal(
    plainReplicaChange('1/2 moved from https://b:1 to https://c:1', names),
    'replica 2 of group 1 moved from b:1 to c:1',
  )
})

test('the archive’s terms are reworded, and unknown ones are kept', () => {
  assert.equal(
    plainTimelineText('kv1a, ballot 2.0, leads, inherited 0, no-ops 0'),
    'kv1a became leader',
  )
  assert.deepEqual(['paxos.catch_up', 'constructor'].map(kindText), ['catch-up', 'constructor'])
})

test.run()
