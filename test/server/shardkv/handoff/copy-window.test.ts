// Several chunks of a live copy are in flight, whatever the network does to them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message } from '../../../../server/base/contract.ts'
import { COPY_WINDOW_BYTES, HANDOFF_CHUNK_BYTES } from '../../../../server/base/limits.ts'
import { bytesOf, TimedGroups } from '../../../support/core/timed-groups.ts'

const test = suite('the window of a copy')
const [KEYS, VALUE_BYTES] = [1_000, 16_000]
const BYTES = KEYS * VALUE_BYTES

type Fault = (
  message: Message,
  count: number,
  groups: TimedGroups,
) => ReturnType<TimedGroups['carry']>

/** Moves the shard beside writes. `fault` gets the chunks and their responses, each counted from 1. */
function moved(fault: Fault = message => [[message, 0]]) {
  const groups = new TimedGroups().fill(KEYS, VALUE_BYTES)
  groups.delayMicros = 10_000
  const counts = { copyPart: 0, receiveShardReply: 0 }
  const seen = { sent: 0, mostChunks: 0, mostBytes: 0 }
  let inFlight: Message[] = []
  groups.carry = message => {
    if (!(message.type in counts)) return [[message, 0]]
    if (message.type === 'copyPart') inFlight.push(message)
    else inFlight = inFlight.filter(({ next }) => next.cursor > message.result.place?.cursor)
    seen.sent += bytesOf(message)
    seen.mostChunks = Math.max(seen.mostChunks, inFlight.length)
    seen.mostBytes = Math.max(
      seen.mostBytes,
      inFlight.reduce((sum, one) => sum + bytesOf(one), 0),
    )
    return fault(message, ++counts[message.type], groups)
  }
  groups.client(30, { keys: KEYS })
  const { copy } = groups.move()
  return { ...seen, ms: copy }
}

const clean = moved()

test('a copy fills a long link, within its window, and sends nothing twice', () => {
  const oneByOneMs = (40 * BYTES) / HANDOFF_CHUNK_BYTES
  assert.ok(clean.ms < oneByOneMs / 3, `${clean.ms} ms`)
  assert.ok(clean.mostBytes < COPY_WINDOW_BYTES + 2 * HANDOFF_CHUNK_BYTES)
  assert.ok(clean.sent < 1.01 * BYTES)
})

test('chunks and responses that overtake others are not sent again', () => {
  const { sent } = moved((message, count) => [[message, count % 3 === 0 ? 15_000 : 0]])
  assert.ok(sent < 1.01 * BYTES, `${sent} bytes`)
})

test('late duplicates cause no further chunk', () => {
  const { sent } = moved(message => [0, 1_000, 70_000].map(micros => [message, micros]))
  assert.ok(sent < 1.01 * BYTES, `${sent} bytes`)
})

test('a lost chunk costs one window, and the changes in that window still arrive', () => {
  const { sent } = moved((message, count) => (count === 50 ? [] : [[message, 0]]))
  assert.ok(sent > BYTES && sent < 1.02 * BYTES + COPY_WINDOW_BYTES, `${sent} bytes`)
})

test("the source's next leader continues the copy", () => {
  const groups = new TimedGroups().fill(KEYS, VALUE_BYTES)
  groups.delayMicros = 10_000
  let [chunks, sent] = [0, 0]
  groups.carry = message => {
    if (message.type !== 'copyPart') return [[message, 0]]
    sent += bytesOf(message)
    if (++chunks === 50) groups.node(1).inputs.push({ type: 'handOver' })
    return [[message, 0]]
  }
  groups.move()
  assert.ok(groups.events.some(({ type }) => type === 'electionWon'))
  assert.ok(sent < BYTES + COPY_WINDOW_BYTES, `${sent} bytes`)
})

test.run()
