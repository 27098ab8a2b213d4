// A group that joins by itself finds the leader of the shardmasters, whatever ids these have by now.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Addresses } from '../../../server/runtime/discovery/addresses.ts'
import { type AutoJoinOptions, startAutoJoin } from '../../../server/runtime/discovery/auto-join.ts'
import { until } from '../../support/until.ts'

const test = suite('auto-join')
const GROUP = { gid: 1, name: 'kv', peers: ['kv'] }

/** The ids that it asks until the leader answers. `moved`: what it hears after its first question. */
async function askedUntil(leader: number, shardmasters: string[], moved = shardmasters) {
  const addresses = new Addresses({ ...GROUP, cluster: 'test', shardmasters, config: () => null })
  const asked: number[] = []
  const said: string[] = []
  const call: AutoJoinOptions['masters']['call'] = async target => {
    assert.ok('replica' in target)
    asked.push(target.replica)
    addresses.onReport({ config: 5, groups: {}, moved: { 0: moved } })
    return target.replica === leader ? { type: 'sessionExpired' } : { type: 'overloaded' }
  }
  const joining = startAutoJoin({
    ...{ options: GROUP, addresses, masters: { call }, hasJoined: false },
    log: (_, text) => void said.push(text),
  })
  await until('an answer', () => said.length > 0 || asked.length > 9).finally(joining.stop)
  return asked
}

test('a joining node asks only the replica ids that exist', async () => {
  assert.equal(await askedUntil(4, ['', 'b', 'c', '', 'e']), [1, 2, 4])
})

test('a joining node also asks the replicas that it learns of meanwhile', async () => {
  assert.equal(await askedUntil(3, ['a', 'b', 'c'], ['', 'b', 'c', 'd']), [0, 1, 2, 3])
})

test('a joining node starts over with the first replica after the last', async () => {
  assert.equal(await askedUntil(0, ['', 'b'], ['a', 'b']), [1, 0])
})

test.run()
