// Configurations name the machine of each seat, from cluster version 4 on.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { initialConfig } from '../../../server/shardmaster/config/config.ts'
import { decodeConfig, encodeConfig } from '../../../server/shardmaster/config/decode.ts'
import * as changes from '../../support/core/changes.ts'
import { VirtualCluster } from '../../support/core/virtual-cluster.ts'

const test = suite('seats in configurations')
const [A, B, C, D] = [...'abcd'].map(digit => digit.repeat(16))
const urls = names => [...names].map(name => (name === '-' ? '' : `http://${name}`))
const change = (op, names, seats, gid = 1) => ({
  ...{ op, gid, servers: urls(names) },
  ...(seats && { seats }),
})
const after = (config, one) => changes.after(config, one, { rules: RULES[4] })
const refusal = (config, one) => changes.refusal(config, one, { rules: RULES[4] })
const joined = after(initialConfig(4, 'hash'), change('join', 'abc', [A, B, C]))

/** Changes after the join, and the seats that result. */
const RESULTS = {
  'a join names them': [[], { 1: [A, B, C] }],
  'other changes keep them': [[change('join', 'x', null, 2)], { 1: [A, B, C] }],
  'the same servers may get other machines': [
    [change('address', 'abc', [A, B, C]), change('address', 'abc', [A, B, D])],
    { 1: [A, B, D] },
  ],
  'a change without seats keeps those of unchanged URLs': [
    [change('address', 'a-xy')],
    { 1: [A, '', '', ''] },
  ],
  'a group without a managed seat has no entry': [[change('address', 'xyz')], undefined],
  'the shardmasters have them too': [[change('address', 'm', [D], 0)], { 0: [D], 1: [A, B, C] }],
  'a leave drops them': [[{ op: 'leave', gid: 1 }], undefined],
  'a group that joins again keeps the ids of its seats': [
    [change('address', 'a-c'), { op: 'leave', gid: 1 }, change('join', 'ac', [A, D])],
    { 1: [A, '', D] },
  ],
}

for (const [name, [steps, seats]] of Object.entries(RESULTS)) {
  test(`seats: ${name}`, () => {
    const config = steps.reduce((latest, one) => after(latest, one), joined)
    assert.equal([config.num, config.seats], [1 + steps.length, seats])
    assert.equal(decodeConfig(encodeConfig(config)), config)
  })
}

test('the same servers and seats make no configuration, and seats must fit their servers', () => {
  const named = after(joined, change('address', 'abc', [A, B, C]))
  assert.is(refusal(named, change('address', 'abc', [A, B, C])), 'unchanged')
  assert.is(refusal(named, change('address', 'abc')), 'unchanged')
  assert.match(refusal(named, change('address', 'a-c', [A, B, C])), 'a seat but no address')
  assert.match(refusal(named, change('address', 'abc', [A, B, A])), 'two seats')
  assert.match(refusal(named, change('address', 'abc', [A, B, 'box'])), 'not the id of a machine')
})

function seat(cluster, gid, machine) {
  const servers = cluster.latest.groups[gid] ?? ['http://master']
  return cluster.change({ op: 'address', gid, servers, seats: [machine] })
}

test("groups store the seats, from which a rebuild recovers all but the shardmasters' own", () => {
  const cluster = VirtualCluster.filled()
  seat(cluster, 0, B)
  seat(cluster, 1, A)
  cluster.settle()
  for (const gid of [1, 2, 3]) cluster.start(gid)
  cluster.startOn(0, null)
  const rebuild = { type: 'rebuild', without: [], servers: [], actor: '', reason: '' }
  assert.equal(cluster.ask(0, rebuild).config.seats, { 1: [A] })
})

test('from version 5 on, a group that has left keeps its seats and may change them', () => {
  const inputs = { rules: RULES[5], formerServers: gid => (gid === 1 ? urls('abc') : null) }
  const left = changes.after(joined, { op: 'leave', gid: 1 }, inputs)
  const replace = change('address', 'ab-x')
  const { groups, addresses, seats } = changes.after(left, replace, inputs)
  assert.equal([groups, addresses, seats], [{}, { 1: urls('ab-x') }, { 1: [A, B, '', ''] }])
  const refused = (one, rules) => JSON.stringify(changes.refusal(left, one, { ...inputs, rules }))
  assert.match(refused(replace, RULES[4]), 'unknown-group')
  assert.match(refused({ ...replace, gid: 2 }, RULES[5]), 'unknown-group')
  assert.match(refused(change('address', 'ab'), RULES[5]), 'conflict')
})

test.run()
