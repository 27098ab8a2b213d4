import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import { BATCHES_MAX, BatchWindow } from '../../../../ops/procedures/restore/batch-window.ts'
import { probe } from '../../../../server/shardkv/restore/batch.ts'
import { Random } from '../../../support/random.ts'

const test = suite('the batches in flight of a restore')
const COUNT = 100

/** Sends to a group that takes batches as they arrive, like a release before 0.5.0. */
async function load({ turns = () => 1, hasStraggler = false, moved = (at: number) => at } = {}) {
  const seen = { position: 0, sent: 0, inFlightMax: 0 }
  let inFlight = 0
  const delay = async () => {
    for (let left = turns(); left > 0; left--) await turn()
  }
  async function send(_gid, batch) {
    seen.sent += 1
    seen.inFlightMax = Math.max(seen.inFlightMax, ++inFlight)
    await delay()
    if (batch().after === seen.position) seen.position = moved(batch().upTo)
    // The position may be that of a later batch, as in the response to a retry.
    await delay()
    inFlight -= 1
    return { position: seen.position, hasStraggler }
  }
  const window = new BatchWindow({ send, now: () => 0 }, 1)
  for (let after = 0; after < COUNT; after++)
    await window.add(() => ({ ...probe(1), after, upTo: after + 1 }))
  await window.end()
  return seen
}

test('several batches are in flight, but only one beside a straggler', async () => {
  assert.deepEqual(await load(), { position: COUNT, sent: COUNT, inFlightMax: BATCHES_MAX })
  assert.equal((await load({ hasStraggler: true })).inFlightMax, 1)
})

test('a batch that has overtaken another is sent again, and few do', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Random(seed, 'delays')
    const { position, sent } = await load({ turns: () => random.between(0, 5) })
    assert.equal(position, COUNT, `seed ${seed}`)
    assert.ok(sent > COUNT && sent < 1.5 * COUNT, `seed ${seed}: ${sent}`)
  }
})

test('a group that was rolled back, or taken over by another restore, fails this one', async () => {
  for (const to of [10, 1e15]) {
    await assert.rejects(
      load({ moved: at => (at === 50 ? to : at) }),
      /not where this restore left/,
    )
  }
})

test.run()
