// A gid that has left joins again, perhaps with new processes that know nothing of its past.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES, type Rules } from '../../../server/base/rules.ts'
import { canAdopt } from '../../../server/shardkv/config/tracker.ts'
import { GroupState } from '../../../server/shardkv/state.ts'
import {
  type Cause,
  type Config,
  initialConfig,
} from '../../../server/shardmaster/config/config.ts'
import { ConfigHistory } from '../../../server/shardmaster/config/history.ts'
import { TinyStore } from '../../support/storage/tiny-store.ts'

const test = suite('a gid that is used again')
const by = { actor: 'ann', reason: '' }

/** Configurations 1, 2, … with these groups, each at `http://GID-LIFE`. */
function configs(...groups: readonly Readonly<Record<number, number>>[]): readonly Config[] {
  let before = initialConfig(4, 'hash')
  const all = [before]
  for (const lives of groups) {
    const named = Object.entries(lives).map(([gid, life]) => [gid, [`http://${gid}-${life}`]])
    const next: Config['groups'] = Object.fromEntries(named)
    const joined = Object.keys(next).find(gid => before.groups[gid] === undefined)
    const left = Object.keys(before.groups).find(gid => next[gid] === undefined)
    const cause: Cause =
      joined === undefined
        ? { op: 'leave', gid: Number(left), ...by }
        : { op: 'join', gid: Number(joined), servers: next[joined] ?? [], ...by }
    const shards = before.shards.map(() => Number(Object.keys(next)[0] ?? 0))
    before = { ...before, num: before.num + 1, groups: next, shards, holders: shards, cause }
    all.push(before)
  }
  return all
}

test('a rejoining group begins with the last configuration without it, other groups with the first', () => {
  const history = new ConfigHistory()
  const store = new TinyStore()
  const first = (gid: number) => history.firstFor(store, gid)
  const seen: (readonly number[])[] = []
  for (const config of configs({ 1: 1 }, { 1: 1, 3: 1 }, { 1: 1 }, { 1: 1, 3: 2 }, { 3: 2 })) {
    store.transact(transaction => history.append(transaction, config))
    seen.push([first(1), first(3), first(9)])
  }
  assert.equal(seen, [
    [0, 0, 0],
    [0, 0, 0],
    [0, 0, 0],
    [0, 3, 0],
    [0, 3, 0],
    [5, 3, 0],
  ])
  assert.equal(history.formerServers(store, 3), ['http://3-2'])
  assert.is(history.formerServers(store, 9), null)
})

test('at cluster version 0 a group that knows nothing adopts the first configuration alone', () => {
  const state = new GroupState(3)
  const all = configs({ 1: 1 }, { 1: 1, 3: 1 })
  const mayBy = (rules: Rules) => all.map(config => canAdopt(state, config, rules))
  assert.equal(
    [mayBy(RULES[0]), mayBy(RULES[1])],
    [
      [true, false, false],
      [true, true, true],
    ],
  )
})

test('other groups find a rejoined group at its new address', () => {
  const state = new GroupState(1)
  const store = new TinyStore()
  for (const config of configs({ 1: 1 }, { 1: 1, 3: 1 }, { 1: 1 }, { 1: 1, 3: 2 })) {
    store.transact(transaction => state.setConfig(config, transaction))
  }
  assert.equal(state.servers.get(3), ['http://3-2'])
  const again = new GroupState(1)
  again.load(store)
  assert.equal(again.servers.get(3), ['http://3-2'])
})

test.run()
