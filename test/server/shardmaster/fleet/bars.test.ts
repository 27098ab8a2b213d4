// A machine that was taken out stays out, however it comes back.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { fixedRules } from '../../../support/core/fixed-rules.ts'
import { Agent, idOf, Shardmasters } from './agents.ts'

const test = suite('barred machines')

const ADMIT = { op: 'admit', name: 'm1' }
const DECOMMISSION = { op: 'decommission', name: 'm1' }
const emptied = (fields = {}) => new Agent(1, { id: idOf(101), ...fields })
const replacing = replaces => ({ firstStart: { replicas: [], services: [], replaces } })
const retire = (masters, { id }) => masters.take({ op: 'retire', machine: id })

function cluster(limits = {}) {
  const masters = new Shardmasters(limits)
  const agents = masters.admit(3)
  masters.act({ op: 'repairAfter', ms: 1_000 })
  masters.act({ op: 'pause' })
  return { masters, agents }
}

const EXITS = {
  retired: (masters, agent) => retire(masters, agent),
  'being decommissioned': masters => masters.act(DECOMMISSION),
  'being replaced': masters => masters.run(7, [new Agent(4, replacing('m1'))]),
}

const RETURNS = {
  'with an empty disk': () => emptied(),
  'as its own replacement': () => emptied(replacing('m1')),
  'as the replacement of another': () => emptied(replacing('m2')),
  'under another name': () => emptied({ name: 'other' }),
  'under the name of a silent machine': () => emptied({ name: 'm2' }),
  'on other ports of its host': () => emptied({ name: 'other', host: 'M1.test', basePort: 9000 }),
  'on another host': () => emptied({ host: 'other.test' }),
  'with a record that nobody knows': ({ record }) =>
    emptied({ record: { ...record, id: idOf(101), revision: 99 } }),
}

test('however a machine has left and returns, it waits for one command', () => {
  for (const [exit, leave] of Object.entries(EXITS)) {
    for (const [way, comeBack] of Object.entries(RETURNS)) {
      const { masters, agents } = cluster()
      leave(masters, agents[0])
      const back = comeBack(agents[0])
      const { type, reason } = masters.run(8, [back])
      assert.is(type, 'waiting', `${exit}, ${way}`)
      assert.match(reason, 'run shardctl machine readmit m1')
      assert.is(masters.recordOf(back), undefined)
      assert.equal(masters.view().barred, [{ name: 'm1', host: 'm1.test' }])
      masters.act(ADMIT)
      assert.is(masters.run(2, [back]).type, 'assigned', `${exit}, ${way}`)
    }
  }
})

test('an admission that was in flight when the machine was retired is void', () => {
  const { masters, agents } = cluster()
  retire(masters, agents[0])
  const { sent } = RETURNS['with a record that nobody knows'](agents[0])
  const { name, host, basePort, zone, id, isFilled, firstStart, record } = sent
  for (const command of [
    { op: 'admit', machine: { name, host, basePort, zone, id, isFilled, firstStart }, silent: [] },
    { op: 'merge', id, record, retired: [], firstStart },
  ]) {
    masters.decide({ type: 'fleet', command })
    assert.is(masters.recordOf(sent), undefined)
  }
})

test('an admit lets in no retired id, outlasts the retirement, and can be taken back', () => {
  const { masters, agents } = cluster()
  masters.act(DECOMMISSION)
  masters.act(ADMIT)
  retire(masters, agents[0])
  assert.is(masters.view().barred, undefined)
  assert.is(agents[0].report(masters).type, 'refused')
  masters.act(DECOMMISSION)
  const back = emptied()
  assert.is(back.report(masters).type, 'waiting')
  for (const _ of [1, 2]) assert.is(masters.act(ADMIT).type, 'actionResult')
  assert.is(back.report(masters).type, 'assigned')
  retire(masters, back)
  assert.is(emptied({ id: idOf(102) }).report(masters).type, 'waiting')
  assert.match(masters.act({ op: 'admit', name: 'm9' }).detail, 'there is no machine m9')
})

test('a lost disk, an undone decommission and a shared host bar nobody', () => {
  const { masters, agents } = cluster()
  masters.act(DECOMMISSION)
  masters.act({ op: 'recommission', name: 'm1' })
  assert.is(masters.run(3, [emptied()]).type, 'assigned')
  retire(masters, agents[0])
  assert.is(masters.view().barred, undefined)
  assert.is(masters.run(3, [emptied({ id: idOf(102) })]).type, 'assigned')
  const neighbor = number => new Agent(number, { host: 'm2.test', basePort: number * 1_000 })
  assert.is(neighbor(5).report(masters).type, 'assigned')
  retire(masters, agents[1])
  assert.is(neighbor(6).report(masters).type, 'assigned')
})

test('the oldest bars are dropped above the limit, and a restart keeps the others', () => {
  const { masters, agents } = cluster({ barredMachinesKept: 2, retiredMachinesKept: 1 })
  for (const agent of agents) {
    masters.replicas[2].restart()
    retire(masters, agent)
    assert.equal(masters.replicas[2].dump(), masters.first.dump())
  }
  assert.equal(
    masters
      .elect(2)
      .view()
      .barred.map(({ name }) => name),
    ['m2', 'm3'],
  )
})

test('cluster version 4 bars nobody, and version 5 bars those who left before it', () => {
  const { masters, agents } = cluster(RULES[4])
  for (const agent of agents.slice(0, 2)) retire(masters, agent)
  assert.is(emptied().report(masters).type, 'assigned')
  masters.act({ op: 'decommission', name: 'm2' })
  assert.not.match(masters.first.dump().join(), 'bars')
  masters.rules = fixedRules(RULES[5])
  const second = new Agent(2, { id: idOf(102) })
  assert.is(second.report(masters).type, 'waiting')
  masters.act({ op: 'admit', name: 'm2' })
  assert.is(second.report(masters).type, 'assigned')
})

test.run()
