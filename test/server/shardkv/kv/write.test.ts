import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader, ByteWriter } from '../../../../server/base/bytes.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { lookUp, remember, retired, type Session } from '../../../../server/replica/session.ts'
import {
  type Condition,
  fingerprintOf,
  type LoggedWrite,
  readWriteRequest,
  type Write,
  type WriteRequest,
  writeWriteRequest,
} from '../../../../server/shardkv/kv/operation.ts'
import { runWrite, storedReply, type WriteResult } from '../../../../server/shardkv/kv/write.ts'
import { OpenSessions } from '../../../../server/shardkv/sessions/open-sessions.ts'
import { ABSENT, type ShardState } from '../../../../server/shardkv/shard.ts'
import { decodeCommand, encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import { TinyStore } from '../../../support/storage/tiny-store.ts'

const test = suite('one write, at most once')

/** As it comes out of the log. */
function logged(request: WriteRequest): LoggedWrite {
  return readWriteRequest(new ByteReader(writeWriteRequest(new ByteWriter(), request).done()))
}

class Shard {
  readonly store = new TinyStore()
  readonly state: ShardState = { ...ABSENT, phase: 'serving' }
  /** Nothing is open: all is in the store. */
  readonly places = { sessions: new OpenSessions(), store: this.store }
  slot = 0

  run(
    number: number,
    write: Write,
    condition: Condition = { type: 'none' },
    key = 'k',
  ): WriteResult {
    const session = { client: 'c', number, acked: 0 }
    return this.apply({ type: 'write', key, write, condition, session })
  }

  apply(request: WriteRequest): WriteResult {
    this.slot += 1
    const applied = { slot: this.slot, wallMs: 1000, rules: RULES[0] }
    const results: WriteResult[] = []
    const sessions = new OpenSessions()
    this.store.transact(transaction => {
      results.push(
        runWrite(logged(request), this.state, { shard: 0, applied, transaction, sessions }),
      )
      sessions.write(transaction)
    })
    const [result] = results
    if (result === undefined) throw new Error('ran')
    return result
  }
}

const put = (text: string): Write => ({ op: 'put', value: Buffer.from(text) })
const puthash = (text: string): Write => ({ op: 'puthash', value: Buffer.from(text) })

test('puthash answers the previous value and stores the hash of both, as in the course', () => {
  const shard = new Shard()
  const first = shard.run(1, puthash('hello'))
  assert.ok(first.reply.type === 'ok' && first.reply.value.length === 0)
  const second = shard.run(2, puthash('x'))
  assert.ok(second.reply.type === 'ok')
  assert.is(Buffer.from(second.reply.value).toString(), '1335831723')
  const third = shard.run(3, puthash('y'))
  assert.ok(third.reply.type === 'ok')
  assert.is(Buffer.from(third.reply.value).toString(), '427180061')
})

test('only a write that has run can be answered without the log', () => {
  const shard = new Shard()
  const session = { client: 'c', number: 1, acked: 0 }
  const request: WriteRequest = {
    type: 'write',
    key: 'k',
    write: puthash('a'),
    condition: { type: 'none' },
    session,
  }
  assert.is(storedReply(request, 0, shard.places, RULES[0]), null)
  shard.apply(request)
  assert.equal(storedReply(request, 0, shard.places, RULES[0]), shard.apply(request).reply)
  assert.is(
    storedReply({ ...request, session: { ...session, number: 2 } }, 0, shard.places, RULES[0]),
    null,
  )
  assert.is(
    storedReply({ ...request, write: puthash('b') }, 0, shard.places, RULES[0]),
    null,
    'a mismatch',
  )
})

test('a write in an older log, without its fingerprint, is the same write', () => {
  const writes = [put('value'), puthash('value'), { op: 'delete' } as const]
  for (const write of writes) {
    for (const condition of [{ type: 'none' }, { type: 'ifVersion', version: 300 }] as const) {
      const session = { client: 'c', number: 9, acked: 7 }
      const request = { type: 'write', key: 'k', write, condition, session } as const
      const bytes = encodeCommand({ type: 'write', request })
      const [KIND, FINGERPRINT] = [1, 4]
      const older = Buffer.concat([Buffer.from([0]), bytes.subarray(KIND + FINGERPRINT)])
      const [now, then] = [decodeCommand(bytes), decodeCommand(older)]
      assert.ok(now.type === 'write' && then.type === 'write')
      assert.is(then.fingerprint, fingerprintOf(request))
      assert.equal(plain(then), plain(now))
    }
  }
})

/** With the value by itself: where it lies does not matter. */
function plain({ source, start, end, ...write }: LoggedWrite) {
  return { ...write, value: Buffer.from(source.subarray(start, end)).toString() }
}

test('a repeated request gets the first answer and changes nothing', () => {
  const shard = new Shard()
  const first = shard.run(1, puthash('a'))
  const after = shard.store.dump()
  const again = shard.run(1, puthash('a'))
  assert.ok(again.reply.type === 'ok' && first.reply.type === 'ok')
  assert.equal(Buffer.from(again.reply.value), Buffer.from(first.reply.value))
  assert.is(again.reply.version, first.reply.version)
  assert.ok(again.isRepeated)
  assert.equal(shard.store.dump(), after)
})

test('the same number with other content is refused, without effect', () => {
  const shard = new Shard()
  shard.run(1, put('a'))
  const after = shard.store.dump()
  assert.is(shard.run(1, put('b')).reply.type, 'requestMismatch')
  assert.is(shard.run(1, put('a'), { type: 'none' }, 'other').reply.type, 'requestMismatch')
  assert.equal(shard.store.dump(), after)
})

test('requests of one client may arrive in another order', () => {
  const shard = new Shard()
  for (const number of [5, 3, 4]) assert.is(shard.run(number, put(`${number}`)).reply.type, 'ok')
  for (const number of [3, 4, 5]) assert.ok(shard.run(number, put(`${number}`)).isRepeated)
})

test('versions grow with each write, also over a delete', () => {
  const shard = new Shard()
  const versions = [put('a'), put('b'), { op: 'delete' } as const, put('c')].map((write, index) => {
    const { reply } = shard.run(index + 1, write)
    return reply.type === 'ok' ? reply.version : 0
  })
  assert.equal(versions, [1, 2, 3, 4])
})

test('conditions hold or the write has no effect; the refusal is kept for its repetition', () => {
  const shard = new Shard()
  const absent: Condition = { type: 'ifAbsent' }
  assert.is(shard.run(1, put('a'), { type: 'ifPresent' }).reply.type, 'conditionFailed')
  assert.is(shard.run(2, put('a'), absent).reply.type, 'ok')
  assert.is(shard.run(3, put('b'), absent).reply.type, 'conditionFailed')
  assert.is(shard.run(4, put('b'), { type: 'ifVersion', version: 9 }).reply.type, 'conditionFailed')
  assert.is(shard.run(5, put('b'), { type: 'ifVersion', version: 1 }).reply.type, 'ok')
  assert.is(shard.run(6, { op: 'delete' }).reply.type, 'ok')
  // Now the condition would hold: a late repetition must not succeed after a refusal was told.
  assert.is(shard.run(3, put('b'), absent).reply.type, 'conditionFailed')
  assert.is(shard.run(7, { op: 'delete' }).reply.type, 'noSuchKey')
})

test('keys and bytes are counted', () => {
  const shard = new Shard()
  shard.run(1, put('four'), { type: 'none' }, 'ab')
  shard.run(2, put('x'), { type: 'none' }, 'c')
  assert.equal([shard.state.keys, shard.state.bytes], [2, 8])
  shard.run(3, put('longer'), { type: 'none' }, 'c')
  shard.run(4, { op: 'delete' }, { type: 'none' }, 'ab')
  assert.equal([shard.state.keys, shard.state.bytes], [1, 7])
})

const BOUNDS = RULES[0].session

function session(numbers: readonly number[], size = 1): Session {
  let made: Session | null = null
  for (const number of numbers) {
    const reply = Buffer.alloc(size)
    const id = { client: 'c', number, acked: 0 }
    made = remember(made, { id, fingerprint: 7, reply, at: number }, BOUNDS)
  }
  if (made === null) throw new Error('no numbers')
  return made
}

test('an acknowledged reply is forgotten, and its request refused from then on', () => {
  const before = session([1, 2, 3])
  const id = { client: 'c', number: 4, acked: 2 }
  const run = { id, fingerprint: 7, reply: Buffer.alloc(1), at: 4 }
  const after = remember(before, run, BOUNDS)
  assert.equal(
    after.kept.map(kept => kept.number),
    [3, 4],
  )
  assert.is(lookUp(after, { client: 'c', number: 2, acked: 0 }, 7).type, 'expired')
  assert.is(lookUp(after, { client: 'c', number: 5, acked: 0 }, 7).type, 'new')
})

test('replies are bounded in number and bytes; the newest stays', () => {
  const many = session(Array.from({ length: BOUNDS.replies + 10 }, (_, index) => index + 1))
  assert.is(many.kept.length, BOUNDS.replies)
  assert.is(many.acked, 10)
  const large = session([1, 2, 3], BOUNDS.bytes)
  assert.equal(
    large.kept.map(kept => kept.number),
    [3],
  )
  assert.is(lookUp(large, { client: 'c', number: 2, acked: 0 }, 7).type, 'expired')
})

test('a retired session refuses what it may have run, and takes what is new', () => {
  const idle = retired(session([1, 2, 3]))
  assert.is(lookUp(idle, { client: 'c', number: 3, acked: 0 }, 7).type, 'expired')
  assert.is(lookUp(idle, { client: 'c', number: 4, acked: 0 }, 7).type, 'new')
})

test.run()
