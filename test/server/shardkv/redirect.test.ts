// A replica says between its steps where a request belongs, so that the gateway can send it at once.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedShards, KEYS } from '../../support/core/directed-shards.ts'

const test = suite('redirects')

const get = (key, consistency = 'linearizable') => ({ type: 'get', key, consistency })
const write = (key, write = { op: 'delete' }) => {
  const session = { client: 'c', number: 1, acked: 0 }
  return { type: 'write', key, write, condition: { type: 'none' }, session }
}

function twoGroups(version) {
  const world = new DirectedShards(2, {}, () => version)
  world.configure(1, 1, 2, 2)
  world.pass(2_000)
  return world
}

test('at every step of a move, a redirect is what the replica would have responded', () => {
  const world = twoGroups(3)
  for (const key of KEYS) for (const gid of world.gids) world.put(gid, key, 'v')
  world.settle()
  world.configure(2, 1, 1, 2)
  const seen = new Set()
  for (let turn = 0; turn < 60; turn++) {
    for (const gid of world.gids) {
      for (const key of KEYS) {
        const redirect = world.life(gid).core.redirect(get(key))
        const reply = world.replies.get(world.get(gid, key))
        assert.equal(
          redirect,
          reply?.type === 'wrongGroup' ? reply : null,
          `${turn}: ${gid} ${key}`,
        )
        if (key === 'd') seen.add(`${gid} to ${redirect?.gid}, ${redirect?.isComing === true}`)
      }
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver()
    world.skip(10)
  }
  for (const stage of ['2 to 1, false', '2 to 1, true', '1 to 2, false']) {
    assert.ok(seen.has(stage), stage)
  }
})

test('a follower names its leader, but serves stale reads itself', () => {
  const { machine } = twoGroups(3).life(1)
  const rules = { current: { servesWhileCopied: true } }
  const at = leader => ({ rules, leader, self: { gid: 1, replica: 0 } })
  for (const request of [get('d'), write('d')]) {
    assert.equal(machine.redirect(request, at(2)), { type: 'notLeader', leader: 2 })
    assert.is(machine.redirect(request, at(0)), null)
    assert.is(machine.redirect(request, at(null)), null)
  }
  assert.is(machine.redirect(get('d', 'stale'), at(2)), null)
})

test.run()
