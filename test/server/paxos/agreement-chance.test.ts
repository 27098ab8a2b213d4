// One group under random faults (test/support/core/unlucky-group.ts).

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UnluckyGroup } from '../../support/core/unlucky-group.ts'
import { sized } from '../../support/size.ts'

const test = suite('agreement under random faults')

const SEEDS = Number(process.env.SEEDS ?? sized(30, 200))
const FROM = Number(process.env.FROM ?? 1)

/** How many disks were emptied in all. */
function play(isChanging: boolean, seeds: number): number {
  let emptied = 0
  for (let seed = FROM; seed < FROM + seeds; seed++) {
    try {
      const group = new UnluckyGroup(seed, isChanging)
      group.play()
      emptied += group.emptied
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause)
      throw new Error(`seed ${seed}: ${reason}`, { cause })
    }
  }
  return emptied
}

test('under random faults, all replicas and all responses of a group agree on one history', () => {
  play(false, SEEDS)
})

test('the history stays consistent when disks are lost repeatedly and their replicas regain votes', () => {
  const emptied = play(true, SEEDS)
  assert.ok(emptied > 2 * SEEDS, `${emptied} disks`)
})

test.run()
