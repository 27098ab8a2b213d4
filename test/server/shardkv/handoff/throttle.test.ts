// Moves leave the CPU to the clients of source and destination, and take larger steps when neither
// has clients.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HANDOFF_CHUNK_BYTES, IDLE_STRIDE } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { Throttle } from '../../../../server/shardkv/handoff/throttle.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'

const test = suite('handoff throttle')
const NEWEST = RULES.length - 1
const VALUE_BYTES = 20_000

/** Shard 0 has so many keys in group 1, and belongs to group 2 from now on. Nobody has asked anything for a while. */
function toMove(keys: number, valueBytes: number): DirectedShards {
  const world = new DirectedShards(2, {}, () => NEWEST)
  world.configure(1, 1, 2, 2)
  world.settle()
  const session = (number: number) => ({ client: 'c', number: number + 1, acked: number })
  for (let key = 0; key < keys; key++) {
    world.put(1, `d${key}`, 'v'.repeat(valueBytes), session(key))
    if (key % 50 === 0) world.settle()
  }
  world.pass(2_000)
  world.configure(2, 1, 2, 2)
  for (const gid of [1, 2]) world.tell(gid)
  return world
}

/** A millisecond, in which this group is asked by a client; 0: none is. */
function turn(world: DirectedShards, asked: number): void {
  if (asked !== 0) world.get(asked, asked === 1 ? 'e' : 'f')
  world.deliver()
  world.skip(1)
  for (const gid of [1, 2]) world.sync(gid)
}

/** How long the copy of 6 MB takes, and the bytes of its largest part. */
function copyBeside(
  asked: number,
  world = toMove(300, VALUE_BYTES),
): { readonly ms: number; readonly largest: number } {
  let largest = 0
  let ms = 0
  for (; world.phases(2)[0] !== 'serving'; ms++) {
    assert.ok(ms < 5_000, 'it arrives')
    for (const { message } of world.wire.filter(ofKind('copyPart'))) {
      if (message.type === 'copyPart')
        largest = Math.max(largest, message.entries.length * VALUE_BYTES)
    }
    turn(world, asked)
  }
  return { ms, largest }
}

test('a copy is throttled for the clients of its destination as for those of its source', () => {
  const [alone, giver, taker] = [copyBeside(0), copyBeside(1), copyBeside(2)]
  assert.ok(giver.ms > 5 * alone.ms, `${giver.ms} ms, and ${alone.ms} alone`)
  assert.is(taker.ms, giver.ms)
})

test('chunks exceed the size that clients tolerate only when there are no clients', () => {
  const most = HANDOFF_CHUNK_BYTES + VALUE_BYTES
  assert.ok(copyBeside(0).largest > (IDLE_STRIDE - 1) * HANDOFF_CHUNK_BYTES)
  assert.ok(copyBeside(1).largest <= most)
  assert.ok(copyBeside(2).largest <= most)
})

test('a straggler at the destination slows a copy as clients do, but does not stop it', () => {
  const world = toMove(300, VALUE_BYTES)
  world.life(2).machine.hasStraggler = true
  assert.equal(copyBeside(0, world), copyBeside(2))
})

test('a released shard is deleted in larger steps only without clients and stragglers', () => {
  const mostAtOnce = (asked: number, hasStraggler = false): number => {
    const world = toMove(2_000, 1)
    world.life(1).machine.hasStraggler = hasStraggler
    let most = 0
    for (let ms = 0; world.phases(1)[0] !== 'absent'; ms++) {
      assert.ok(ms < 5_000, 'all is deleted')
      const before = world.held(1, 0)
      turn(world, asked)
      most = Math.max(most, before - world.held(1, 0))
    }
    assert.is(world.held(1, 0), 0)
    return most / (RULES[NEWEST]?.sweepKeys ?? 0)
  }
  assert.equal([mostAtOnce(1), mostAtOnce(0, true), mostAtOnce(0)], [1, 1, IDLE_STRIDE])
})

test('under client load, a departed shard is checksummed in small steps', () => {
  const world = toMove(300, VALUE_BYTES)
  let ms = 0
  for (let all = 0; !world.events.some(({ event }) => event.type === 'shardCompared'); all++) {
    assert.ok(all < 5_000, 'it is compared')
    turn(world, 1)
    if (world.phases(1)[0] === 'releasing') ms += 1
  }
  assert.ok(ms > 800, `6 MB in ${ms} ms`)
})

test("a destination's report of clients is not passed on, and lapses unless it is repeated", () => {
  const rest = new Throttle()
  rest.onDestinationBusy(0)
  assert.equal([rest.isIdle(1), rest.hasClients(1)], [false, false])
  assert.ok(rest.isIdle(2e6))
})

test.run()
