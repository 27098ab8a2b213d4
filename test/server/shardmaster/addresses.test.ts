// Replicas that move: the configuration says where they are, and no shard moves for it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import {
  type Config,
  idsOf,
  initialConfig,
  nodesOf,
  placesOf,
} from '../../../server/shardmaster/config/config.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { after, refusal } from '../../support/core/changes.ts'

const test = suite('addresses of replicas')

/** One change after the other. */
const afterAll = (config: Config, ...changes: readonly Change[]): Config => {
  return changes.reduce((latest, change) => after(latest, change), config)
}

const urls = (...names: readonly string[]): string[] => names.map(name => `http://${name}`)
const address = (gid: number, ...names: readonly string[]): Change => {
  return { op: 'address', gid, servers: urls(...names) }
}
const joined = afterAll(
  initialConfig(4, 'hash'),
  { op: 'join', gid: 1, servers: urls('a', 'b', 'c') },
  { op: 'join', gid: 2, servers: urls('d') },
)

test('a replica changes its address, and no shard moves', () => {
  const moved = afterAll(joined, address(1, 'a', 'new', 'c'))
  assert.equal([moved.num, moved.shards], [joined.num + 1, joined.shards])
  assert.equal(moved.groups, { 1: urls('a', 'new', 'c'), 2: urls('d') })
  assert.equal(moved.addresses, { 1: urls('a', 'new', 'c') })
  assert.is(refusal(moved, address(1, 'a', 'new', 'c')), 'unchanged')
})

test('the shardmasters are group 0, and nobody joins them', () => {
  assert.is(placesOf(joined, 0), null)
  const moved = afterAll(joined, address(0, 'x', 'y'), { op: 'leave', gid: 2 })
  assert.equal(placesOf(moved, 0), urls('x', 'y'))
  assert.equal(Object.keys(moved.groups), ['1'])
  assert.match(refusal(moved, { op: 'join', gid: 0, servers: urls('z') }), /gid must be/)
})

test('replicas come and go, and each keeps its id', () => {
  const [a, b, c, e] = urls('a', 'b', 'c', 'e')
  const servers = [a!, '', c!, e!]
  const changed = afterAll(joined, { op: 'address', gid: 1, servers })
  assert.equal(idsOf(changed, 1), [0, 2, 3])
  assert.equal(changed.groups[1], [a, b, c, e], 'who knows no removed replicas sees a dead one')
  assert.equal(nodesOf(changed), urls('a', 'c', 'e', 'd'))
  const fewer = afterAll(changed, { op: 'address', gid: 1, servers: ['', '', c!, ''] })
  assert.equal([idsOf(fewer, 1), fewer.groups[1]], [[2], [a, b, c]])
})

test('a group that comes back has the ids with which it left', () => {
  const servers = ['', ...urls('x', 'y')]
  const left = afterAll(joined, { op: 'address', gid: 1, servers }, { op: 'leave', gid: 1 })
  const again = afterAll(left, { op: 'join', gid: 1, servers: urls('x', 'y') })
  assert.equal([idsOf(again, 1), again.groups[1]], [[1, 2], urls('x', 'x', 'y')])
  const other = afterAll(left, { op: 'join', gid: 1, servers: urls('x', 'z') })
  assert.equal([idsOf(other, 1), other.groups[1]], [null, urls('x', 'z')])
})

test('omitting a replica does not remove it', () => {
  assert.match(refusal(joined, address(1, 'a', 'b')), /conflict: group 1 has 3 replicas/)
  assert.match(
    refusal(joined, { op: 'address', gid: 1, servers: ['', '', ''] }),
    /1 to 9 base URLs/,
  )
  assert.match(refusal(joined, address(1, 'a', 'b', 'b')), /bad-request: named twice/)
  assert.match(refusal(joined, address(7, 'a')), 'unknown-group: there is no group 7')
  assert.match(
    refusal(joined, address(2, 'new'), { rules: RULES[0] }),
    'once the upgrade is finished',
  )
})

test.run()
