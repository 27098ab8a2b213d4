// How much a shard holds: exactly while it is small, by a sample of its keys when it is large.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter } from '../../../../server/base/bytes.ts'
import { RULES } from '../../../../server/base/rules.ts'
import {
  bytesOf,
  type Condition,
  readWriteRequest,
  type Write,
  writeWriteRequest,
} from '../../../../server/shardkv/kv/operation.ts'
import { isInSample, matchesTotal } from '../../../../server/shardkv/kv/shard-counts.ts'
import { runWrite } from '../../../../server/shardkv/kv/write.ts'
import { OpenSessions } from '../../../../server/shardkv/sessions/open-sessions.ts'
import { ABSENT, type ShardState } from '../../../../server/shardkv/shard.ts'
import type { RefusedReply, RunReply } from '../../../../server/shardkv/wire/reply.ts'
import * as fc from '../../../support/property.ts'
import { TinyStore } from '../../../support/storage/tiny-store.ts'

const test = suite('counts of a shard')

const EXACT_KEYS = 100
/** Larger than usual: with so few keys it has some. */
const SAMPLE = 16
const ALWAYS: Condition = { type: 'none' }

/** A shard that is large with a hundred keys, and what it should hold: key → length of the value. */
class Shard {
  readonly store = new TinyStore()
  readonly held = new Map<string, number>()
  state: ShardState = { ...ABSENT, phase: 'serving', sample: SAMPLE }
  /** Keys that were read. */
  reads = 0
  private number = 0

  run(key: string, write: Write, condition = ALWAYS): RunReply | RefusedReply {
    this.number += 1
    const session = { client: 'c', number: this.number, acked: this.number - 1 }
    const request = { type: 'write', key, write, condition, session } as const
    const writer = writeWriteRequest(new ByteWriter(), request)
    const logged = readWriteRequest(new ByteReader(writer.done()))
    let reply: RunReply | RefusedReply | null = null
    this.store.transact(transaction => {
      const find: typeof transaction.find = place => {
        this.reads += 1
        return transaction.find(place)
      }
      reply = runWrite(logged, this.state, {
        shard: 0,
        applied: { slot: this.number, wallMs: 1, rules: { ...RULES[0], exactKeys: EXACT_KEYS } },
        transaction: { ...transaction, find },
        sessions: new OpenSessions(),
      }).reply
    })
    assert.ok(reply)
    if (write.op === 'delete') this.held.delete(key)
    else this.held.set(key, bytesOf(write).length)
    return reply
  }

  put(key: string, length: number): void {
    assert.is(this.run(key, { op: 'put', value: Buffer.alloc(length) }).type, 'ok')
  }

  /** What there is of these keys. */
  sizeOf(keys: readonly string[]): readonly [number, number] {
    const bytes = keys.reduce((sum, key) => sum + key.length + (this.held.get(key) ?? 0), 0)
    return [keys.length, bytes]
  }

  isInSample(key: string): boolean {
    return isInSample(key, this.state.sample)
  }

  check(): void {
    const { keys, bytes, sampledKeys, sampledBytes, counting } = this.state
    const sample = this.sizeOf([...this.held.keys()].filter(key => this.isInSample(key)))
    assert.equal([sampledKeys, sampledBytes], sample)
    const [all, share] = [
      this.sizeOf([...this.held.keys()]),
      sample.map(value => this.state.sample * value),
    ]
    assert.equal([keys, bytes], counting === 'sample' ? share : all)
  }
}

function keysOf(count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `key-${index}`)
}

test('a small shard is counted exactly, a large one by its sample, and it can switch back', () => {
  const shard = new Shard()
  const keys = keysOf(2_500)
  for (const key of keys) {
    shard.put(key, 10)
    if (shard.held.size < EXACT_KEYS) assert.is(shard.state.counting, 'both')
  }
  shard.check()
  assert.is(shard.state.counting, 'sample')
  const { keys: estimated } = shard.state
  assert.ok(Math.abs(estimated - keys.length) < 0.2 * keys.length, `${estimated}`)
  for (const key of keys.slice(3)) shard.run(key, { op: 'delete' })
  shard.check()
  assert.equal([shard.state.counting, shard.state.keys], ['both', 3])
})

test('the counts match the stored keys after any writes', async () => {
  const key = fc.nat(300).map(number => `k${number}`)
  const write = fc.record({
    key,
    length: fc.option(fc.nat(20)),
    times: fc.integer({ min: 1, max: 9 }),
  })
  const countings = new Set<string>()
  await fc.assert(
    fc.property(fc.array(write, { minLength: 50, maxLength: 150 }), writes => {
      const shard = new Shard()
      for (const { key: first, length, times } of writes) {
        for (let count = 0; count < times; count++) {
          const next = `${first}${count}`
          if (length === null) shard.run(next, { op: 'delete' })
          else shard.put(next, length)
        }
        shard.check()
        countings.add(shard.state.counting)
      }
    }),
    { numRuns: 20 },
  )
  assert.equal([...countings].sort(), ['both', 'sample'])
})

test('a put into a large shard reads nothing, unless the caller needs the old state', () => {
  const shard = new Shard()
  for (const key of keysOf(1_000)) shard.put(key, 10)
  const key = keysOf(1_000).find(each => !shard.isInSample(each)) ?? ''
  shard.reads = 0
  shard.put(key, 3)
  shard.put('new', 3)
  assert.is(shard.reads, shard.isInSample('new') ? 1 : 0)
  const absent: Condition = { type: 'ifAbsent' }
  const value = Buffer.from('v')
  assert.is(shard.run(key, { op: 'put', value }, absent).type, 'conditionFailed')
  const previous = shard.run(key, { op: 'puthash', value })
  assert.is(previous.type === 'ok' && previous.value.length, 3)
  assert.is(shard.run(key, { op: 'delete' }).type, 'ok')
  assert.is(shard.run(key, { op: 'delete' }).type, 'noSuchKey')
})

test('keys are counted exactly for as long as the sample misses them', () => {
  const shard = new Shard()
  const missed = keysOf(4_000).filter(key => !shard.isInSample(key))
  for (const key of missed) shard.put(key, 1)
  shard.check()
  assert.equal([shard.state.counting, shard.state.keys], ['both', missed.length])
})

test('the counts of a source that has only a sample are checked as far as the sample goes', () => {
  const shard = new Shard()
  for (const key of keysOf(50)) shard.put(key, 10)
  const { keys, bytes, sampledKeys, sampledBytes } = shard.state
  const exact = { keys, bytes, sample: 1 }
  const estimate = { keys: 16 * sampledKeys, bytes: 16 * sampledBytes, sample: 16 }
  const { state } = shard
  assert.equal([matchesTotal(state, exact), matchesTotal(state, estimate)], [true, true])
  assert.is(matchesTotal(state, { ...exact, keys: keys + 1 }), false)
  assert.is(matchesTotal(state, { ...estimate, bytes: estimate.bytes + 16 }), false)
  assert.is(
    matchesTotal(state, { ...estimate, sample: 64 }),
    true,
    'a sample that was not counted here',
  )
})

test.run()
