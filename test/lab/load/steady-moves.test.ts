// The moves beside which a replacement is measured are the same load from beginning to end.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { eventually } from '../chaos/command.ts'
import { type MovesOptions, SteadyMoves } from './steady-moves.ts'

const test = suite('steady moves')
const PATIENCE_MS = 10_000

/** Two groups of two shards. Group 2 says what `seen` has. */
function twoGroups() {
  const config = { num: 1, shards: [1, 1, 2, 2] }
  const seen = { looks: 0, lag: 0, phase: 'serving' }
  const move = async (shard: number, gid: number) => {
    config.shards[shard] = gid
    config.num += 1
  }
  const viewOf = async (gid: number) => {
    const { lag, phase } = gid === 2 ? seen : { lag: 0, phase: 'serving' }
    if (gid === 2) seen.looks += 1
    const machine = { config: config.num - lag, shards: [{ phase, peer: 0 }] }
    return { url: '', error: null, status: { machine } }
  }
  const masters = { query: async () => config, move } as unknown as MovesOptions['masters']
  const start = () => new SteadyMoves({ masters, gids: [1, 2], viewOf, lookMs: 1 })
  return { config, seen, start }
}

for (const unsettled of [{ lag: 1 }, { phase: 'awaited' }, { phase: 'releasing' }]) {
  test(`no move is ordered while the last is not over: ${JSON.stringify(unsettled)}`, async () => {
    const { config, seen, start } = twoGroups()
    Object.assign(seen, unsettled)
    const moves = start()
    try {
      assert.ok(await eventually(() => seen.looks > 5, PATIENCE_MS, 1))
      assert.is(config.num, 1)
      Object.assign(seen, { lag: 0, phase: 'serving' })
      assert.ok(await eventually(() => config.num > 1, PATIENCE_MS, 1))
    } finally {
      await moves.end()
    }
  })
}

test('both groups keep their half', async () => {
  const { config, start } = twoGroups()
  const moves = start()
  const counts = new Set<number>()
  const look = (): boolean => {
    counts.add(config.shards.filter(gid => gid === 1).length)
    return moves.count > 20
  }
  assert.ok(await eventually(look, PATIENCE_MS, 1).finally(() => moves.end()))
  assert.ok([...counts].every(count => count === 1 || count === 2))
  assert.is(config.num, 1 + moves.count)
})

test.run()
