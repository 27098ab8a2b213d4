// The store is the same however the log is split into store transactions: a follower that catches
// up applies many slots at once, its leader applied them one by one, and a restarted replica has no
// open session.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader } from '../../../../server/base/bytes.ts'
import {
  OPEN_SESSIONS_BYTES_MAX,
  OPEN_SESSIONS_CHANGED_MAX,
} from '../../../../server/base/limits.ts'
import type { MachineContext } from '../../../../server/base/machine.ts'
import { Pacer } from '../../../../server/base/pacer.ts'
import { RULES } from '../../../../server/base/rules.ts'
import type { StoreValue } from '../../../../server/base/store.ts'
import type { WriteRequest } from '../../../../server/shardkv/kv/operation.ts'
import { createShardkvMachine } from '../../../../server/shardkv/machine.ts'
import { type Command, encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import type { ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { type Config, initialConfig } from '../../../../server/shardmaster/config/config.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'
import { TinyStore } from '../../../support/storage/tiny-store.ts'

const test = suite('sessions over a transaction')

type Run = { readonly command: Command; readonly wallMs: number }

const SMALL = { ...RULES[0], sessionIdleMs: 40, session: { replies: 5, bytes: 200 } }

function configs(): readonly Run[] {
  const start = initialConfig(2, 'hash')
  const groups = { '1': ['http://a:1'] }
  const first: Config = { ...start, num: 1, shards: [1, 1], holders: [1, 1], groups }
  return [start, first].map(config => ({ command: { type: 'config', config }, wallMs: 0 }))
}

/**
 * Runs all, in transactions of `size` commands, with `isAnew` starting again after each; gives the
 * store and what each was answered.
 */
function ran(runs: readonly Run[], size: number, isAnew = false) {
  const store = new TinyStore()
  const machine = createShardkvMachine({ gid: 1, shardmasters: 1 })
  machine.load(store)
  const context = { ...CONTEXT, store }
  const replies: (ShardkvReply | null)[] = []
  for (let from = 0; from < runs.length; from += size) {
    store.transact(transaction => {
      for (const [index, { command, wallMs }] of runs.slice(from, from + size).entries()) {
        const applied = { slot: from + index + 1, wallMs, rules: SMALL }
        replies.push(
          machine.apply(new ByteReader(encodeCommand(command)), applied, transaction, context),
        )
      }
      if (isAnew || from + size >= runs.length) machine.finish(transaction)
    })
    if (isAnew) machine.load(store)
  }
  return { store: store.dump(), replies }
}

const CONTEXT: Omit<MachineContext<ShardkvReply>, 'store'> = {
  now: { micros: 0, wallMs: 0 },
  self: { gid: 1, replica: 0 },
  isLeader: false,
  leader: 0,
  life: null,
  leaderSilentMicros: 0,
  hasStraggler: false,
  pacer: new Pacer(),
  timeRequest: () => undefined,
  space: 'free',
  hasTightDisk: false,
  answerMicros: 0,
  rules: fixedRules(),
  propose: () => 'notLeader',
  read: () => 'notLeader',
  reply: () => {},
  send: () => {},
  event: () => {},
}

/** Writes of few clients, new, repeated and out of order; now and then sessions expire. */
function randomRuns(random: Random, count: number): readonly Run[] {
  const below = (bound: number) => random.between(0, bound - 1)
  const runs: Run[] = [...configs()]
  for (let index = 0; index < count; index++) {
    const wallMs = index * 3
    if (below(8) === 0) {
      runs.push({ command: { type: 'expire', shard: below(2), after: '' }, wallMs })
      continue
    }
    const number = 1 + Math.floor(index / 3) + below(6)
    const session = { client: `c${below(3)}`, number, acked: Math.max(0, number - 1 - below(7)) }
    const write = { op: 'puthash', value: Buffer.alloc(below(80), 'x') } as const
    const request = { type: 'write', key: `k${below(4)}`, write, session } as const
    const condition = { type: 'none' } as const
    runs.push({ command: { type: 'write', request: { ...request, condition } }, wallMs })
  }
  return runs
}

test('applying all commands in one store transaction equals applying each in its own', () => {
  const seen = new Set<string | undefined>()
  for (let seed = 1; seed <= sized(15, 60); seed++) {
    const runs = randomRuns(new Random(seed, 'sessions'), 80)
    const single = ran(runs, 1, true)
    for (const size of [1, 2, 7, runs.length]) assert.equal(ran(runs, size), single, `seed ${seed}`)
    for (const reply of single.replies) seen.add(reply?.type)
  }
  for (const type of ['ok', 'sessionExpired', 'requestMismatch']) assert.ok(seen.has(type), type)
})

/** Runs all in one transaction; says how often a session was put into the store, at the end and before. */
function sessionsPut(writes: readonly Pick<WriteRequest, 'write' | 'session'>[]) {
  let count = 0
  let before = 0
  const store = new TinyStore()
  const machine = createShardkvMachine({ gid: 1, shardmasters: 1 })
  machine.load(store)
  const context = { ...CONTEXT, store }
  const runs = writes.map((write): Command => {
    return {
      type: 'write',
      request: { type: 'write', key: 'k', condition: { type: 'none' }, ...write },
    }
  })
  const commands = [...configs().map(({ command }) => command), ...runs]
  store.transact(transaction => {
    const put = (key: string, value: StoreValue) => {
      if (key[5] === 's') count += 1
      transaction.put(key, value)
    }
    const counting = { ...transaction, put }
    for (const [index, command] of commands.entries()) {
      const reader = new ByteReader(encodeCommand(command))
      machine.apply(reader, { slot: index + 1, wallMs: 1, rules: RULES[0] }, counting, context)
    }
    before = count
    machine.finish(counting)
  })
  return { before, atEnd: count - before }
}

const first = (client: string) => ({ client, number: 1, acked: 0 })

test('a thousand requests of one client in one transaction write its session once', () => {
  const write = { op: 'put', value: Buffer.from('v') } as const
  const writes = Array.from({ length: 1000 }, (_, index) => {
    return { write, session: { client: 'one', number: index + 1, acked: 0 } }
  })
  assert.equal(sessionsPut(writes), { before: 0, atEnd: 1 })
})

test('open sessions are bounded in number and in bytes', () => {
  const small = { op: 'put', value: Buffer.from('v') } as const
  const many = Array.from({ length: OPEN_SESSIONS_CHANGED_MAX + 10 }, (_, index) => {
    return { write: small, session: first(`c${index}`) }
  })
  assert.equal(sessionsPut(many), { before: OPEN_SESSIONS_CHANGED_MAX, atEnd: 10 })
  const value = Buffer.alloc(OPEN_SESSIONS_BYTES_MAX / 16)
  // Each second request is answered with the large value before it, which its session keeps.
  const large = Array.from({ length: 20 }, (_, index) => [
    { write: { op: 'put', value } as const, session: first(`put${index}`) },
    { write: { op: 'puthash', value: small.value } as const, session: first(`hash${index}`) },
  ]).flat()
  assert.equal(sessionsPut(large), { before: 32, atEnd: 8 })
})

test.run()
