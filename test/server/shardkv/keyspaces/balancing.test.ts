// What a group reports of a keyspace's shard in its configuration polls, by which the balancer moves it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SHARD_EXACT_KEYS } from '../../../../server/base/limits.ts'
import { scanOf, spanOfKey, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { DirectedKeyspace, keyOf, put } from '../../../support/core/directed-keyspace.ts'

const test = suite('a keyspace as the balancer sees it')
const VALUE = Buffer.alloc(1_000)

/** Returns a function that gives the sizes in the group's latest poll, by shard. */
function tapPolls({ shards }: DirectedKeyspace) {
  const { core } = shards.life(1)
  const step = core.step.bind(core)
  let sizes = []
  core.step = (...args) => {
    const output = step(...args)
    for (const { message } of output.sends) if (message.type === 'configPoll') sizes = message.sizes
    return output
  }
  return () => {
    shards.configure(1, 1, 1, 1)
    shards.pass(100)
    return Object.fromEntries(sizes.map(size => [size.shard, size]))
  }
}

test("keys and their history count in the shard's bytes, also once those are sampled", () => {
  const keyspace = new DirectedKeyspace()
  const reported = tapPolls(keyspace)
  let written = 0
  for (const puts of [500, SHARD_EXACT_KEYS]) {
    for (; written < puts; written += 100)
      keyspace.write(
        ...Array.from({ length: 100 }, (_, at) => put(keyOf((written + at) % 4_000), VALUE)),
      )
    const sizes = reported()
    const ratio = sizes[1].bytes / (written * VALUE.length)
    assert.ok(ratio > 0.9 && ratio < 1.25, `${ratio} of ${written} values`)
    assert.is(sizes[1].keys > SHARD_EXACT_KEYS, puts === SHARD_EXACT_KEYS)
    assert.is(sizes[0].bytes + sizes[2].bytes + sizes[3].bytes, 0)
  }
})

for (const [kind, op] of [
  ['read', scanOf(spanOfKey('key'))],
  ['write', put('key')],
]) {
  test(`each ${kind} of a batch counts in the shard's load`, () => {
    const keyspace = new DirectedKeyspace()
    const reported = tapPolls(keyspace)
    let sizes = reported()
    // The average has a time constant of 20 s.
    for (let second = 0; second < 60; second++) {
      keyspace.batch(Array.from({ length: 50 }, () => txnOf(op)))
      keyspace.shards.pass(900)
      sizes = reported()
    }
    assert.ok(sizes[1].load >= 40 && sizes[1].load <= 50, `${sizes[1].load} calls a second`)
    assert.is(sizes[0].load + sizes[2].load + sizes[3].load, 0)
  })
}

test.run()
