// Seats and addresses reach a group's log while a move holds up the configurations that have them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { KeyLocations } from '../../../../server/http/routes/kv-replies.ts'
import { Addresses } from '../../../../server/runtime/discovery/addresses.ts'
import { encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import { deltaBetween } from '../../../../server/shardmaster/config/delta.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('the members configuration')
const identity = { id: '0123456789abcdef', bornAt: 5 }
const BY = { actor: 'ada', reason: '' }
const MACHINE = 'a'.repeat(16)
const KEY_OF_GROUP_2 = '\x02'
const numbered = (num, shards, more = {}) => ({ ...config(num, shards), identity, ...more })

/** Groups 1 and 2 and the shardmasters each have one replica, whose id is the configuration's number. */
function reseated(num, shards = [3, 3, 2], more = {}) {
  const only = value => [...Array(num).fill(''), value]
  const addresses = Object.fromEntries([0, 1, 2].map(gid => [gid, only(`http://g${gid}:${num}`)]))
  return numbered(num, shards, { addresses, seats: { 1: only(MACHINE) }, ...more })
}

/** At configuration 2, awaiting shard 0, which configuration 3 passes on, and shard 1. */
function blocked(rules = RULES[5]) {
  const leader = new LoneLeader({}, rules)
  const owners = [
    [0, 0, 0],
    [2, 2, 2],
    [1, 1, 2],
    [3, 1, 2],
  ]
  for (const [num, shards] of owners.entries()) leader.follow(numbered(num, shards))
  return leader
}

function run(leader, command) {
  leader.propose(encodeCommand(command))
  while (leader.turn());
}

function arrive(leader, shard) {
  const total = { keys: 0, bytes: 0, version: 0, sample: 1 }
  run(leader, { type: 'storeChunk', config: 2, shard, after: '', entries: [], total })
}

function assertAt({ machine }, { adopted, members }) {
  const { config, membersConfig } = machine.status()
  assert.equal([config, membersConfig], [adopted, members === adopted ? undefined : members])
  assert.equal([machine.replicas(), machine.seats()[members]], [[members], MACHINE])
  assert.is(machine.urlOf({ gid: 2, replica: members }), `http://g2:${members}`)
}

const sentOf = (leader, type) => leader.sent.filter(({ message }) => message.type === type)

test('members change at once, and no shard changes its owner', () => {
  const leader = blocked()
  const { shards } = leader.machine.status()
  leader.follow(reseated(4))
  leader.pass(100)
  assertAt(leader, { adopted: 2, members: 4 })
  assert.equal(leader.machine.status().shards, shards)
  assert.equal([leader.ran.slice(3), leader.waiting], [['membersDelta', 'membersDelta'], 0])
})

test('a cluster without an identity logs the whole configuration', () => {
  const leader = blocked()
  for (const { identity: _, ...plain } of [reseated(4), reseated(5)]) leader.follow(plain)
  assert.is(leader.ran.at(-1), 'membersConfig')
  assertAt(leader, { adopted: 2, members: 5 })
})

test('every older configuration is adopted in order, and none reverts the members', () => {
  const leader = blocked()
  for (const next of [reseated(4, [3, 1, 2]), reseated(5), reseated(6)]) leader.follow(next)
  arrive(leader, 0)
  assertAt(leader, { adopted: 4, members: 6 })
  arrive(leader, 1)
  const numbers = type => leader.events.flatMap(one => (one.type === type ? one.config : []))
  assert.equal(numbers('configAdopted'), [0, 1, 2, 3, 4, 5, 6])
  assert.equal(numbers('membersConfigLogged'), [3, 4, 5, 6])
  leader.follow(reseated(7))
  leader.restart()
  assertAt(leader, { adopted: 7, members: 7 })
})

test('the store has the members, for a restart, a snapshot or a copy', () => {
  const leader = blocked()
  leader.follow(reseated(4))
  leader.restart()
  assertAt(leader, { adopted: 2, members: 4 })
})

test('a late or repeated command changes nothing', () => {
  const leader = blocked()
  for (const num of [4, 5]) leader.follow(reseated(num))
  for (const num of [4, 5]) run(leader, { type: 'membersConfig', config: reseated(num) })
  run(leader, { type: 'membersDelta', delta: deltaBetween(reseated(4), reseated(6)) })
  assertAt(leader, { adopted: 2, members: 5 })
})

test('version 4 logs no members, and a raise during the move does', () => {
  const leader = blocked(RULES[4])
  leader.follow(reseated(4))
  assert.equal([leader.ran.slice(3), leader.machine.replicas()], [[], null])
  Object.assign(leader.context().rules.current, RULES[5])
  leader.pass(1)
  leader.turn()
  assertAt(leader, { adopted: 2, members: 4 })
})

test('a group without a configuration takes no members', () => {
  const leader = new LoneLeader({}, RULES[5])
  run(leader, { type: 'membersConfig', config: reseated(4) })
  assert.is(leader.machine.membersConfig(), null)
})

const RECOVER = { cause: { op: 'recover', gid: 1, replica: 0, formation: 'log+5.0', ...BY } }

test('a log that a recovery has replaced takes no members', () => {
  const leader = blocked()
  for (const next of [reseated(4), reseated(5, undefined, RECOVER)]) leader.follow(next)
  run(leader, { type: 'membersConfig', config: reseated(6) })
  assertAt(leader, { adopted: 2, members: 4 })
})

test('a recovered log takes its members while it repeats a move', () => {
  const leader = blocked()
  run(leader, { type: 'recovery', step: { type: 'begin', config: 5, epoch: 1 } })
  for (const next of [reseated(4), reseated(5, undefined, RECOVER)]) leader.follow(next)
  assertAt(leader, { adopted: 2, members: 5 })
})

test('a new leader reports its members to shardmasters that lack them', () => {
  const leader = blocked()
  leader.follow(reseated(4))
  leader.restart()
  const reportedAfter = latest => {
    leader.hear(0, 0, { type: 'configs', after: 2, configs: [], latest })
    leader.machine.onTick({ ...leader.context(), life: 'log' })
    return sentOf(leader, 'groupReport')[0]?.message.configs.map(({ num }) => num)
  }
  assert.equal([reportedAfter(4), reportedAfter(3)], [undefined, [2, 4]])
})

test('a rebuilt configuration replaces the members, whatever their number', () => {
  const leader = blocked()
  run(leader, { type: 'membersConfig', config: reseated(8) })
  leader.follow(reseated(4, undefined, { cause: { op: 'rebuild', from: 1, ...BY } }))
  assertAt(leader, { adopted: 4, members: 4 })
})

test('a group that has left is found at its new addresses', () => {
  const leader = blocked()
  leader.follow(reseated(4, [3, 3, 3], { groups: { 3: ['http://c:1'] } }))
  assertAt(leader, { adopted: 2, members: 4 })
})

test('a move keeps its source when that gid joins again on other servers', () => {
  const leader = blocked()
  leader.follow(numbered(4, [3, 3, 3], { groups: { 3: ['http://c:1'] } }))
  leader.follow(numbered(5, [2, 2, 4], { groups: { 2: ['http://x:1'], 4: ['http://y:1'] } }))
  const urls = [2, 4].map(gid => leader.machine.serversOf(gid)[0])
  assert.equal(urls, ['http://b:1', 'http://y:1'])
})

test('redirects, forwarded requests and polls go to the new members', () => {
  const leader = blocked()
  const { machine } = leader
  const locations = new KeyLocations(() => machine.config(), machine)
  const sources = { cluster: 'test', gid: 1, peers: [], shardmasters: [] }
  const addresses = new Addresses({ ...sources, config: () => machine.membersConfig() })
  addresses.onReport({ config: 3, groups: {}, moved: { 2: ['http://outdated:1'] } })
  assert.is(locations.of(KEY_OF_GROUP_2).servers.length, 3)
  leader.follow(reseated(4))
  assert.is(leader.get(KEY_OF_GROUP_2).servers[4], 'http://g2:4')
  assert.is(locations.of(KEY_OF_GROUP_2).servers[4], 'http://g2:4')
  assert.is(addresses.movedSince(2, 2)[4], 'http://g2:4')
  leader.pass(1_000)
  assert.is(sentOf(leader, 'configPoll').at(-1).to, 4)
})

test.run()
