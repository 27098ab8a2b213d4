import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Controller } from '../../../../server/shardmaster/fleet/controller.ts'
import { Agent, Shardmasters } from './agents.ts'

const test = suite('the controller at rest')
const { next } = Controller.prototype
let rounds = 0

test.before(() => {
  Controller.prototype.next = function (inputs) {
    rounds += 1
    return next.call(this, inputs)
  }
})

test.after(() => {
  Controller.prototype.next = next
})

/** Three machines whose shardmasters are all well, and the first of which leads. */
function wholeFleet() {
  const masters = new Shardmasters()
  const founders = [1, 2, 3].map(number => `https://m${number}.test:4001`)
  const members = [0, 1, 2].map(replica => ({
    replica,
    incarnation: `i${replica}`,
    lagSlots: 0,
    silentMicros: 0,
  }))
  const agents = members.map(({ replica, incarnation }) => {
    const role = replica === 0 ? 'leader' : 'follower'
    const observed = { incarnation, role, members, formation: 'f', config: 1_000, decided: 1 }
    return new Agent(replica + 1, {
      firstStart: {
        replicas: [{ gid: 0, replica, founders }],
        services: replica < 2 ? ['archive', 'dashboard'] : [],
        replaces: null,
      },
      replicas: [{ gid: 0, replica, since: 0, state: 'running', uncleanExits: 0, observed }],
    })
  })
  for (const { machine } of masters.replicas) machine.fleet.peers = founders
  masters.run(12, agents)
  assert.equal(masters.view().work, [])
  return { masters, agents, members }
}

test('a whole fleet takes one round in 3 s, whatever slots its reports name', () => {
  const { masters, agents } = wholeFleet()
  rounds = 0
  for (let second = 0; second < 30; second++) {
    agents[0].sent.replicas[0].observed.decided += 1
    masters.run(1, agents)
  }
  assert.is(rounds, 10)
})

test('a change of the registry ends the rest', () => {
  const { masters, agents } = wholeFleet()
  masters.run(1, agents)
  for (let left = 3; left > 0; left--)
    if (masters.first.machine.fleet.wakeAt - masters.micros <= 1_000_000) masters.run(1, agents)
  masters.take({ op: 'serve', service: 'archive', machine: agents[2].id })
  rounds = 0
  masters.pass(500)
  assert.is(rounds, 1)
})

for (const phase of [0, 1, 2]) {
  test(`a replica that stops ${phase} s into a rest has its full time until the repair`, () => {
    const { masters, agents, members } = wholeFleet()
    masters.act({ op: 'repairAfter', ms: 10_000 })
    masters.run(6 + phase, agents)
    agents[2].sent.replicas[0].observed = null
    members[2].silentMicros = 2_000_000
    masters.run(1, agents)
    masters.pass(500)
    assert.match(masters.view().work[0].reason, /in 9 s/)
  })

  test(`a machine that falls silent ${phase} s into a rest has its rounds before that counts`, () => {
    const { masters, agents } = wholeFleet()
    masters.run(phase, agents)
    masters.run(5, agents.slice(0, 2))
    rounds = 0
    masters.run(1, agents.slice(0, 2))
    assert.is(rounds, 2)
  })
}

test.run()
