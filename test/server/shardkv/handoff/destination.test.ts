import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteReader } from '../../../../server/base/bytes.ts'
import type { Message } from '../../../../server/base/contract.ts'
import { encodeCommand, readCommand } from '../../../../server/shardkv/wire/command.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('handoff destination')

const DATA = ['da', Buffer.from('\x01x')] as const

/** Of shard 0, which comes from group 2 at configuration 2. */
function part(after: string, entries: readonly (readonly [string, Buffer])[], isLast: boolean) {
  const total = isLast ? { keys: 1, bytes: 2, version: 1, sample: 1 } : null
  return { type: 'receiveShard', config: 2, shard: 0, after, entries, total } as const
}

/** A leader that awaits the shard. */
function taker(): LoneLeader {
  const leader = new LoneLeader({})
  leader.follow(config(0, [0]))
  leader.follow(config(1, [2]))
  leader.follow(config(2, [1]))
  return leader
}

/** What givers were told: `replica: result`. */
function told({ sent }: LoneLeader): readonly string[] {
  return sent.flatMap(({ to, message }) => {
    if (message.type !== 'receiveShardReply') return []
    const { result } = message
    return [`${to}: ${result.type === 'progress' ? `up to '${result.cursor}'` : result.type}`]
  })
}

const decide = (leader: LoneLeader): void => {
  while (leader.turn());
}

test('a chunk that is resent while it waits for a slot is logged once', () => {
  const leader = taker()
  for (let count = 0; count < 3; count++) leader.hear(2, 0, part('', [DATA], false))
  assert.is(leader.waiting, 1)
  decide(leader)
  assert.equal(told(leader), ["0: up to 'da'"], 'one answer, after it was decided')
})

test('the response goes to the latest sender, since the source may have a new leader', () => {
  const leader = taker()
  leader.hear(2, 0, part('', [DATA], false))
  leader.hear(2, 1, part('', [DATA], false))
  decide(leader)
  assert.equal(told(leader), ["1: up to 'da'"])
})

test('a chunk that was already applied is answered at once, without the log', () => {
  const leader = taker()
  leader.hear(2, 0, part('', [DATA], false))
  decide(leader)
  leader.hear(2, 0, part('', [DATA], false))
  assert.is(leader.waiting, 0)
  assert.equal(told(leader), ["0: up to 'da'", "0: up to 'da'"])
})

test('a duplicate of the last chunk finds the shard installed', () => {
  const leader = taker()
  leader.hear(2, 0, part('', [DATA], false))
  decide(leader)
  for (let count = 0; count < 2; count++) {
    leader.hear(2, 0, part('da', [], true))
    decide(leader)
  }
  assert.equal(told(leader).slice(1), ['0: installed', '0: installed'])
  assert.is(leader.get('a')?.type, undefined, 'it is served: the read waits for its confirmation')
})

test('a chunk that follows a gap is rejected', () => {
  const leader = taker()
  const skipping: Message = part('da', [['db', Buffer.from('\x01x')]], false)
  leader.hear(2, 0, skipping)
  assert.is(leader.waiting, 0)
  assert.equal(told(leader), ["0: up to ''"])
})

test('older logs say only whether a total is that of a sample', () => {
  const total = { keys: 5, bytes: 6, version: 7, sample: 64 }
  const part = { type: 'storeChunk', config: 1, shard: 2, after: '', entries: [] } as const
  const bytes = encodeCommand({ ...part, total })
  const read = (end: readonly number[]) => {
    const command = readCommand(
      new ByteReader(Buffer.concat([bytes.subarray(0, -5), Buffer.from(end)])),
    )
    return command.type === 'storeChunk' ? command.total : null
  }
  assert.equal(read([...bytes.subarray(-5)]), total)
  assert.equal(read([1, 5, 6, 7]), { ...total, sample: 1 })
  assert.equal(read([2, 5, 6, 7]), { ...total, sample: 16 })
})

test.run()
