import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { effectOfRelocate } from '../../../../server/shardmaster/fleet/relocation.ts'
import { FleetState } from '../../../../server/shardmaster/fleet/state.ts'

const test = suite('a machine that moves while it is decommissioned')
const rules = RULES.at(-1)
const [OWN, OTHER] = ['a', 'b'].map(digit => digit.repeat(16))
const from = { host: 'old', basePort: 4100 }

/** The mover's state and successor after its move, beside another machine at `otherHost`. */
function after(successor: string | null, otherHost: string) {
  const fleet = new FleetState()
  const common = { ...from, name: 'old', zone: '', replicas: [], services: [], revision: 0 }
  const records = [
    { ...common, id: OWN, state: 'decommissioning', successor },
    { ...common, id: OTHER, state: 'active', successor: null, host: otherHost },
  ]
  const transaction = { put: () => {}, delete: () => {} }
  fleet.commit({ records }, null, { applied: { rules }, transaction, epoch: 0 })
  const to = { name: 'new', host: 'new', basePort: 4100 }
  const [record] = effectOfRelocate([{ id: OWN, from, to }], fleet, rules).edit.records
  return [record.host, record.state, record.successor]
}

test('it is active again if an empty machine at its former address was taken for its new disk', () => {
  assert.equal(after(OTHER, 'old'), ['new', 'active', null])
})

test("an operator's order stands", () => {
  assert.equal(after(null, 'old'), ['new', 'decommissioning', null])
  assert.equal(after(OTHER, 'elsewhere'), ['new', 'decommissioning', OTHER])
})

test.run()
