// What a giver expects of its next move.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { USUAL_PACES } from '../../../server/base/limits.ts'
import { Paces } from '../../../server/shardkv/handoff/paces.ts'
import { Rest } from '../../../server/shardkv/handoff/rest.ts'

const test = suite('paces of moves')
const SECOND = 1e6

test('moves beside clients and moves without are forecast each by their own kind', () => {
  const rest = new Rest()
  const paces = new Paces(rest)
  assert.equal(paces.at(0), USUAL_PACES.idle)
  paces.note(0, { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
  rest.onRequest(SECOND)
  assert.equal(paces.at(SECOND), { ...USUAL_PACES.busy, hasClients: true })
  paces.note(SECOND, { bytesPerSecond: 3_000, pauseMicros: 9_000 })
  paces.note(SECOND, null)
  paces.note(SECOND, { bytesPerSecond: 6_000, pauseMicros: 6_000 })
  assert.equal(paces.at(SECOND), { bytesPerSecond: 4_000, pauseMicros: 8_000, hasClients: true })
  assert.equal(paces.at(5 * SECOND), { bytesPerSecond: 90_000_000, pauseMicros: 3_000 })
})

test.run()
