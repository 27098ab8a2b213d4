// Cancelled moves, step by step. Group 3 is the destination that does not come, or comes late.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { applyChange, recordCancelled } from '../../../../server/shardmaster/changes/change.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'

const test = suite('cancelled moves')
const UP = [1, 2]

/** Shard 0, with the key `d`, is on its way from group 1 to group 3 in configuration 2. */
function moving(rulesOf = (_gid: number) => 3): DirectedShards {
  const world = new DirectedShards(3, {}, rulesOf)
  world.onReport = report => {
    const latest = world.configs.at(-1)!
    if (report.base === latest.num) world.configs.push(recordCancelled(latest, report, 0))
  }
  world.configure(1, 1, 2, 2)
  world.settle(UP)
  world.put(1, 'd', 'old')
  world.configure(3, 1, 2, 2)
  world.settle(UP)
  return world
}

function cancel(world: DirectedShards, request = {}): void {
  const change = { op: 'cancel', gid: 3, shards: [], force: false, ...request }
  const facts = { actor: '', reason: '', at: 1, rules: RULES[3], formerServers: () => [] }
  world.configs.push(applyChange(world.configs.at(-1), change, facts).config)
}

/** Group 3 logs the first part of the copy. Its response stays on the wire. */
function copyPart(world: DirectedShards): void {
  world.settle([3])
  world.deliver(ofKind('copyPart'))
  world.settle([3])
  assert.ok(world.held(3, 0) > 0)
}

function assertOnlyAt(world: DirectedShards, owner: number, value = 'old'): void {
  world.pass(1_500)
  assert.is(world.configs.at(-1).shards[0], owner)
  assert.is(world.read(owner, 'd'), `ok(${value})`)
  for (const gid of world.gids) {
    assert.is(world.adopted(gid), world.configs.length - 1, `group ${gid} is not stuck`)
    assert.is(world.phases(gid)[0], gid === owner ? 'serving' : 'absent')
    if (gid !== owner) assert.is(world.held(gid, 0), 0)
  }
}

function records(world: DirectedShards): number {
  return world.configs.filter(({ cause }) => cause.op === 'cancelled').length
}

test('a move that nobody cancels waits for its destination', () => {
  const world = moving()
  cancel(world, { shards: [1] })
  cancel(world, { gid: 2 })
  world.pass(5_000, UP)
  assert.is(world.read(1, 'd'), 'ok(old)')
  assertOnlyAt(world, 3)
  assert.is(records(world), 0)
})

test('a cancelled shard stays, its partial copy is deleted, and it can move again', () => {
  const world = moving()
  copyPart(world)
  cancel(world)
  world.settle(UP)
  world.put(1, 'd', 'new')
  assertOnlyAt(world, 1, 'new')
  world.configure(3, 1, 2, 2)
  assertOnlyAt(world, 3, 'new')
  assert.is(records(world), 1)
})

test('every queue of three moves behind a silent destination ends at the last owner', () => {
  for (const first of [0, 1, 2]) {
    for (const second of [0, 1, 2, 3]) {
      for (const last of UP) {
        const world = moving()
        for (const gid of [first, second, last]) world.configure(gid, 1, 2, 2)
        world.pass(3_500, UP)
        assert.is(world.read(last, 'd'), 'ok(old)', `via ${first} and ${second} to ${last}`)
        assertOnlyAt(world, last)
      }
    }
  }
})

test('a destination that is asked again starts from an empty copy', () => {
  const world = moving()
  copyPart(world)
  world.write(1, 'd', { op: 'delete' })
  world.configure(1, 1, 2, 2)
  world.configure(3, 1, 2, 2)
  world.pass(3_500, UP)
  world.pass(1_500)
  assert.is(records(world), 1)
  assert.is(world.read(3, 'd'), 'noSuchKey')
})

test('a late command of an earlier leader does not freeze a cancelled shard, even after a restart', () => {
  const world = moving()
  world.areMastersSilent = true
  const move = { config: 2, shard: 0 }
  world.decide(1, { type: 'cancel', ...move, isRequested: true, isForced: false })
  world.flush(1)
  world.restart(1)
  world.decide(1, { type: 'beginCopy', ...move }, { type: 'freeze', ...move, copy: 0 })
  assert.is(world.read(1, 'd'), 'ok(old)')
  world.areMastersSilent = false
  assertOnlyAt(world, 1)
})

test('a cancellation that loses the race against the handover has no effect', () => {
  const world = moving()
  const move = { config: 2, shard: 0 }
  world.decide(
    1,
    { type: 'freeze', ...move, copy: 0 },
    { type: 'cancel', ...move, isRequested: true, isForced: false },
  )
  cancel(world)
  world.pass(4_000, UP)
  assertOnlyAt(world, 3)
})

test('force takes a frozen shard back, with versions above those of its destination', () => {
  const world = moving()
  copyPart(world)
  world.deliver(ofKind('receiveShardReply'))
  world.settle([1])
  copyPart(world)
  const lost = world.put(3, 'd', 'lost')
  world.settle([3])
  cancel(world, { force: true })
  world.pass(500, UP)
  assert.is(world.read(1, 'd'), 'ok(old)')
  const kept = world.put(1, 'd', 'new')
  world.pass(500)
  assert.ok(world.replies.get(kept).version > world.replies.get(lost).version)
  assert.equal([world.read(1, 'd'), world.phases(3)[0]], ['ok(new)', 'kept'])
})

test('a destination that left, joined again and then started receives its shard', () => {
  const world = moving()
  world.decide(3, { type: 'config', config: world.configure(2, 1, 2, 2) })
  world.configure(3, 1, 2, 2)
  world.pass(3_500)
  assertOnlyAt(world, 3)
})

test('a source serves on until its destination has reached its cluster version', () => {
  const world = moving(gid => (gid === 3 ? 6 : 7))
  world.pass(1_000)
  assert.equal([world.read(1, 'd'), world.held(3, 0)], ['ok(old)', 0])
  const from = { gid: 0, replica: 0, incarnation: 'master' }
  world.step(3, { type: 'message', from, message: { type: 'clusterRules', rules: 7, without: [] } })
  assertOnlyAt(world, 3)
})

test('another group names the source, and its transactions reach it, even after a restart', () => {
  const world = moving()
  world.configure(3, 1, 3, 2)
  world.settle(UP)
  world.flush(1)
  world.restart(1)
  assert.is(world.replies.get(world.get(1, 'f')).source.gid, 2)
  const write = { op: 'put', value: Buffer.from('both') }
  const items = ['e', 'f'].map(key => ({ key, write, condition: { type: 'none' } }))
  world.request(1, { type: 'atomic', items, session: { client: 't', number: 1, acked: 0 } })
  world.pass(300, UP)
  assert.equal([world.read(1, 'e'), world.read(2, 'f')], ['ok(both)', 'ok(both)'])
})

test.run()
