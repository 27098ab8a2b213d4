// Several shards in one configuration, pins, gids that come again, and plans that even out what differs.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { planBalance } from '../../../server/shardmaster/changes/balance.ts'
import { pinnedBalance } from '../../../server/shardmaster/changes/pinned-balance.ts'
import { rebalance } from '../../../server/shardmaster/changes/rebalance.ts'
import { type Config, initialConfig } from '../../../server/shardmaster/config/config.ts'
import type { Change, Weight } from '../../../server/shardmaster/operation.ts'
import { after, FACTS, refusal } from '../../support/core/changes.ts'
import * as fc from '../../support/property.ts'

const test = suite('moves of many shards')
const SHARDS = 12

const join = (gid: number): Change => ({ op: 'join', gid, servers: [`http://g${gid}`] })

function withGroups(...gids: readonly number[]): Config {
  return gids.reduce((config, gid) => after(config, join(gid)), initialConfig(SHARDS, 'hash'))
}

function countOf(config: Config, gid: number): number {
  return config.shards.filter(owner => owner === gid).length
}

test('several shards go to their groups at once, and nothing else moves', () => {
  const before = withGroups(1, 2, 3)
  const moves = [
    { shard: 0, gid: 3 },
    { shard: 1, gid: 2 },
  ]
  const next = after(before, { op: 'moves', moves, pin: null })
  assert.equal(next.shards, before.shards.with(0, 3).with(1, 2))
  assert.is(next.num, before.num + 1)
  assert.is(refusal(next, { op: 'moves', moves, pin: null }), 'unchanged')
  const wrong = [
    [[], /bad-request: moves must name/],
    [
      [
        { shard: 0, gid: 1 },
        { shard: 0, gid: 2 },
      ],
      /shard 0 is named twice/,
    ],
    [[{ shard: SHARDS, gid: 1 }], /shard must be a whole number/],
    [[{ shard: 0, gid: 9 }], /unknown-group: there is no group 9/],
  ] as const
  for (const [given, sentence] of wrong) {
    assert.match(refusal(before, { op: 'moves', moves: given, pin: null }), sentence)
  }
  assert.match(refusal(before, { op: 'moves', moves, pin: null }, { rules: RULES[0] }), /upgrade/)
})

test('a pinned shard stays, alone in its group, until it is unpinned or the group leaves', () => {
  const before = withGroups(1, 2, 3)
  const others = before.shards.flatMap((gid, shard) => (gid === 1 && shard > 0 ? [shard] : []))
  const away = after(before, {
    op: 'moves',
    moves: others.map(shard => ({ shard, gid: 2 })),
    pin: null,
  })
  const pin = { op: 'moves', moves: [{ shard: 0, gid: 1 }], pin: true } as const
  const pinned = after(away, pin)
  assert.equal([pinned.pinned, pinned.shards], [[0], away.shards])
  const joined = after(pinned, join(4))
  assert.is(joined.shards[0], 1)
  assert.equal(
    [1, 2, 3, 4].map(gid => countOf(joined, gid)),
    [1, 4, 4, 3],
  )
  const free = after(joined, { ...pin, pin: false })
  assert.is(free.pinned, undefined)
  assert.equal(
    [1, 2, 3, 4, 5].map(gid => countOf(after(free, join(5)), gid)),
    [2, 3, 3, 2, 2],
  )
  const left = after(joined, { op: 'leave', gid: 1 })
  assert.equal([left.pinned, countOf(left, 1)], [undefined, 0])
})

test('with any pins, all shards have a group, pinned ones stay, and groups without pins are even', async () => {
  const drawn = fc.record({
    shards: fc.array(fc.integer({ min: 0, max: 6 }), { minLength: 1, maxLength: 40 }),
    gids: fc.uniqueArray(fc.integer({ min: 1, max: 6 }), { minLength: 1 }),
    pins: fc.array(fc.nat({ max: 39 }), { maxLength: 8 }),
  })
  await fc.assert(
    fc.property(drawn, ({ shards, gids, pins }) => {
      const present = [...gids].sort((one, two) => one - two)
      const isHeld = (shard: number) => present.includes(shards[shard] ?? 0)
      const pinned = [...new Set(pins)].filter(shard => shard < shards.length && isHeld(shard))
      const next = rebalance(shards, present, pinned)
      assert.ok(next.every(gid => present.includes(gid)))
      for (const shard of pinned) assert.is(next[shard], shards[shard])
      const isFree = (gid: number) => !pinned.some(shard => shards[shard] === gid)
      const counts = present.filter(isFree).map(gid => next.filter(one => one === gid).length)
      if (counts.length > 0) assert.ok(Math.max(...counts) - Math.min(...counts) <= 1)
    }),
  )
})

test('a group that has left comes back, with other servers once no shard is on its way', () => {
  const before = after(withGroups(1, 2, 3), { op: 'leave', gid: 3 })
  const formerServers = () => ['http://g3']
  assert.is(countOf(after(before, join(3), { formerServers }), 3), 4)
  const elsewhere = { op: 'join', gid: 3, servers: ['http://new'] } as const
  assert.match(refusal(before, elsewhere, { formerServers }), /^conflict: .* with other servers/)
  const joined = after(before, elsewhere, { formerServers, isSettled: true })
  assert.equal(joined.groups[3], ['http://new'])
  assert.match(refusal(before, join(3), { formerServers, rules: RULES[0] }), /never reused/)
})

function balance(config: Config, by: Weight, weights: Readonly<Record<number, number>>) {
  const of = (shard: number) => {
    const weight = weights[shard] ?? 0
    return { shard, keys: 1, bytes: weight, load: weight }
  }
  return planBalance(config, by, { ...FACTS, sizes: { of, paceOf: () => null } })
}

test('a shard with nearly all of the load gets its group for itself in one step', () => {
  const config = withGroups(1, 2, 3)
  const weights = Object.fromEntries(config.shards.map((_, shard) => [shard, 10]))
  const plan = balance(config, 'load', { ...weights, 5: 1_000 })
  if ('type' in plan) throw new Error(plan.detail)
  const hot = plan.shards[5]
  assert.equal(
    plan.shards.flatMap((gid, shard) => (gid === hot ? [shard] : [])),
    [5],
  )
  assert.is(plan.moves.length, 3)
  assert.is(plan.weights?.find(({ gid }) => gid === hot)?.after, 1_000)
  assert.ok((plan.forecast?.seconds ?? 0) >= 1)
  const change = plan.change.op === 'moves' ? { ...plan.change, pin: true } : plan.change
  const applied = after(config, change)
  assert.equal(applied.shards, plan.shards)
})

test('a plan says why it moves shards, and with pins the hot shard stays alone after a join', () => {
  const config = withGroups(1, 2)
  const plan = balance(config, 'load', { 0: 900, 11: 100 })
  assert.match(
    plan.explanation[0],
    /^shard 0 alone has 900 of 1000 .*90 %.* gives up 5 other shards/,
  )
  const { change, warnings } = pinnedBalance(plan.change.moves, plan)
  assert.not.match(warnings.join(), 'uneven')
  const isolated = after(config, plan.change)
  const late = pinnedBalance([], balance(isolated, 'load', { 0: 900 }))
  assert.equal(late.warnings, [])
  for (const pinned of [after(config, change), after(isolated, late.change)]) {
    const { shards } = after(pinned, join(3))
    assert.is(shards.lastIndexOf(shards[0]), 0)
  }
  const spread = balance(config, 'bytes', { 0: 5e6, 1: 5e6, 2: 5e6, 3: 5e6 })
  assert.equal(spread.heavy, [])
  assert.match(
    spread.explanation.join(),
    /^group 1 has .*100 %.* moving 2 shards away leaves it 50 %$/,
  )
})

test('a group that one shard makes the heaviest does not keep others from being relieved', () => {
  const shards = [1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 4]
  const config = { ...withGroups(1, 2, 3, 4), shards }
  const weights = Object.fromEntries(shards.map((_, shard) => [shard, shard === 0 ? 1_000 : 100]))
  const plan = balance(config, 'load', weights)
  if ('type' in plan) throw new Error(plan.detail)
  assert.equal(
    plan.weights?.map(row => row.after),
    [1_000, 500, 300, 300],
  )
  const again = balance({ ...config, shards: plan.shards }, 'load', weights)
  if ('type' in again) throw new Error(again.detail)
  assert.equal(again.moves, [])
  assert.match(again.warnings.join(), /the groups differ in load, by shards that are pinned or too/)
})

test('groups with similar or unknown load are not rebalanced', () => {
  const config = withGroups(1, 2)
  const even = balance(config, 'bytes', Object.fromEntries(config.shards.map((_, at) => [at, 7])))
  assert.equal('type' in even ? even.detail : even.moves, [])
  const unknown = balance(config, 'load', {})
  assert.match('type' in unknown ? unknown.detail : '', /no recent requests were counted/)
  const few = balance(config, 'bytes', { 0: 5_000, 1: 5_000 })
  assert.equal('type' in few ? few.detail : few.moves, [])
  const lone = balance(config, 'bytes', { 0: 5e6, 1: 5e6, 2: 5e6, 3: 5e6 })
  if ('type' in lone) throw new Error(lone.detail)
  assert.equal(
    lone.weights?.map(row => row.after),
    [1e7, 1e7],
  )
})

test.run()
