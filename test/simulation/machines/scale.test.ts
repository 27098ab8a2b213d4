// The messages and the work of the agents and the controller grow no faster than the machines.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sized } from '../../support/size.ts'
import { type Costs, measure } from './scale.ts'

const FLEETS = sized([10, 30], [10, 30, 100])
/** Longer names and numbers, and a cluster's fixed costs. Quadratic growth would be a factor of 3 or 10. */
const SLACK = 1.25

/** For each machine, and for each round of the controller. */
function perMachine({ messages, bytes, reads, rounds }: Costs, machines: number) {
  const share = (count: number) => count / machines / rounds
  return { messages: share(messages), bytes: share(bytes), reads: share(reads) }
}

test(`the costs per machine stay level from 10 to ${FLEETS.at(-1)} machines, at rest and in a repair`, async () => {
  const results = new Map()
  for (const machines of FLEETS) {
    const result = await measure(machines)
    results.set(machines, result)
    const { rest, repair, roundMicros } = result
    console.log(
      `${machines} machines: ${JSON.stringify({ rest, repair })}, ${Math.round(roundMicros)} µs of CPU per round`,
    )
    assert.is(rest.steps, 0)
    assert.ok(repair.steps >= machines / 10, 'a replica of each dead machine is replaced')
    const small = results.get(10)
    assert.ok(
      repair.steps / machines <= (SLACK * small.repair.steps) / 10,
      `${machines} machines: steps`,
    )
    assert.ok(
      repair.rounds <= 2 * small.repair.rounds,
      `${machines} machines: repairs run side by side`,
    )
    for (const phase of ['rest', 'repair']) {
      const base = perMachine(small[phase], 10)
      for (const [name, cost] of Object.entries(perMachine(result[phase], machines))) {
        assert.ok(
          cost > 0 && cost <= SLACK * base[name],
          `${machines} machines, ${phase}: ${cost} ${name} against ${base[name]}`,
        )
      }
    }
  }
})

test.run()
