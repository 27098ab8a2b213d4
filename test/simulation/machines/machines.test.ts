// Directed runs with machines, one for each check of the simulation. test/mutants/machines.ts plants a bug against each.
// `npm run sim -- --machines` draws its runs from seeds instead.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { play, until } from './directed.ts'
import { SECOND, SLOW_SETTINGS } from './options.ts'
import { type MachinesRun, REBOOTS, runMachinesSeed } from './run-seed.ts'

const test = suite('simulated machines')

/** A learner is promoted as late as if it had much to copy. */
const SLOW_COPY = { settings: { ...SLOW_SETTINGS, promoteAfter: 8 * SECOND } }

test('no write is lost when all replicas of a group move, one after the other', async () => {
  // Learners need a snapshot, and no comparison of replicas finds a wrong one before a client does.
  const never = 3_600 * SECOND
  const settings = { ...SLOW_SETTINGS, retainedSlots: 4, compare: never, compareQuiet: never }
  const counters = await play({ machines: 9, settings }, async ({ site, terminal }) => {
    await site.time.sleep(10_000)
    for (const name of ['m3', 'm4', 'm5']) await terminal.act({ op: 'decommission', name })
  })
  assert.is(counters.get('step: retire'), 3)
})

test('a decommissioned machine keeps its votes until its successors have theirs', async () => {
  const counters = await play(SLOW_COPY, run =>
    run.terminal.act({ op: 'decommission', name: 'm2' }),
  )
  assert.is(counters.get('step: retire'), 1)
})

test('a machine that comes back late keeps its data until its group is at full strength', async () => {
  const counters = await play(SLOW_COPY, async run => {
    const { machines, groups } = run.site
    machines[3].switchOff()
    await until(run, 'the voter is removed', () => groups.voters(1).length === 2)
    machines[3].switchOn()
  })
  assert.ok(counters.get('outcome: directory deleted') >= 1)
})

test('all groups and services return to full strength after the death of a machine', async () => {
  const counters = await play({}, async ({ site }) => site.machines[0].switchOff())
  assert.is(counters.get('step: place, to repair'), 2)
  assert.is(counters.get('step: serve'), 4, 'each service gets a second copy and a successor')
})

test('the backup leaves a dead machine and a cut-off one in time, and then runs once', async () => {
  const counters = await play({ machines: 6, repairAfterMs: 12_000 }, async run => {
    const { machines, time } = run.site
    const hosts = () => machines.filter(({ agent }) => agent?.isBackingUp)
    await run.scheduleBackups()
    await until(run, 'the backup runs', () => hosts().length === 1)
    const [dead] = hosts()
    dead.switchOff()
    assert.ok(await time.until(() => hosts().length === 1, 12_000), 'within `repair after`')
    dead.switchOn()
    await run.settle(0)
    const [isolated] = hosts()
    isolated.cutOff = 'agent'
    assert.ok(await time.until(() => hosts().length === 2, 12_000), 'beside the cut-off copy')
    isolated.cutOff = null
  })
  assert.is(counters.get('step: backUp'), 3)
})

test('the controller comes to rest when the replicas cannot be divided evenly', async () => {
  const counters = await play({ founders: 3, groups: 2 }, async () => {})
  assert.is(counters.get('step: place, to even-out'), 2)
})

test('no replica is moved to a full machine', async () => {
  const counters = await play({ machines: 6, founders: 4, repairAfterMs: 15_000 }, async run => {
    const { machines, groups } = run.site
    const full = [2, 4, 5].map(index => machines[index])
    for (const machine of full) machine.setFull(true)
    machines[3].switchOff()
    await run.site.time.sleep(20_000)
    assert.not(groups.isAtFullStrength(1))
    for (const machine of full) machine.setFull(false)
  })
  assert.ok(counters.has('step: note'))
})

test('a machine that boots with a reused replica id does not get the vote', async () => {
  const counters = await play({ machines: 8 }, async run => {
    const { site, terminal, operator } = run
    const { machines, groups, time } = site
    const [old, last] = [machines[3], machines[7]]
    await terminal.act({ op: 'pause' })
    old.switchOff()
    for (const [replica, target] of [
      [0, machines[6]],
      [3, last],
    ]) {
      const url = urlAt(target.address, 1)
      await operator.editMembers(1, { op: 'replace', replica, url })
      await until(run, `${url} votes`, () => groups.voters(1).some(voter => voter.url === url))
    }
    last.switchOff()
    old.cutOff = 'agent'
    old.switchOn()
    await time.sleep(20_000)
    old.cutOff = null
    last.switchOn()
  })
  assert.ok(counters.has('outcome: a learner without a seat is refused'))
})

test('a machine that knows only dead shardmasters is found by their successors', async () => {
  const counters = await play({ machines: 10 }, async run => {
    const { machines } = run.site
    machines[9].switchOff()
    for (const machine of machines.slice(0, 3)) {
      machine.switchOff()
      await run.settle(0)
    }
    machines[9].switchOn(machines[9].emptyVolume())
  })
  assert.is(counters.get('step: admit'), 11)
})

test('a retired machine that boots with an empty disk waits for the operator', async () => {
  const counters = await play({}, async run => {
    const machine = run.site.machines[2]
    await run.terminal.act({ op: 'decommission', name: machine.name })
    await run.settle(0)
    machine.switchOff()
    machine.switchOn(machine.emptyVolume())
  })
  assert.is(counters.get('remedy: admit again'), 1)
})

test('a new group that loses a machine before it has the cluster version is repaired', async () => {
  await play({ machines: 9 }, async run => {
    const { site, terminal } = run
    for (const machine of site.machines.slice(6)) machine.cutOff = 'replicas'
    await terminal.act({ op: 'addGroup', gid: 2, size: null })
    await until(run, 'group 2 has a leader', () => site.groups.leader(2) !== undefined)
    await site.time.sleep(3_000)
    site.machines[6].switchOff()
    for (const machine of site.machines) machine.cutOff = null
    await run.settle()
    assert.ok(site.groups.isPresent(2) && site.groups.isAtFullStrength(2))
  })
})

test('groups of one grow to three although a learner dies, and then outlive their first machine', async () => {
  await play(SLOW_COPY, async run => {
    const { site, terminal } = run
    const { groups } = site
    const haveVoters = (count: number) => [0, 1].every(gid => groups.voters(gid).length === count)
    const first = site.machines[0]
    for (const gid of [0, 1]) {
      const own = urlAt(first.address, gid)
      const servers = groups.places(gid).map(url => (url === own ? url : ''))
      assert.ok(await terminal.change({ op: 'address', gid, servers }))
    }
    await until(run, 'both groups have shrunk', () => haveVoters(1))
    await site.time.sleep(20_000)
    assert.ok(haveVoters(1), 'a chosen size stays')
    site.growing = new Set([0, 1])
    await terminal.act({ op: 'grow', gids: [], isOn: true })
    await until(run, 'the learners are seated', () => groups.places(0).filter(Boolean).length === 3)
    const isLearner = one => one !== first && groups.places(0).includes(urlAt(one.address, 0))
    const dead = site.machines.find(isLearner)
    dead.switchOff()
    await until(run, 'both groups have grown', () => haveVoters(3))
    dead.switchOn()
    await run.settle()
    first.switchOff()
  })
})

async function addGroup(run: MachinesRun, gid: number) {
  await run.terminal.act({ op: 'addGroup', gid, size: null })
  await until(run, `group ${gid} joins`, () => run.site.groups.isPresent(gid))
  await run.settle(0)
  return run.site.groups.voters(gid).map(({ machine }) => machine)
}

test('groups with ids above 99 share machines, and keep their ports through a repair', async () => {
  await play({}, async run => {
    const [machine] = await addGroup(run, 150)
    await addGroup(run, 249)
    machine.switchOff()
    await run.settle()
    const indexesOf = gid => run.site.groups.voters(gid).map(({ portIndex }) => portIndex)
    assert.equal([...indexesOf(150), ...indexesOf(249)], [49, 49, 49, 48, 48, 48])
    assert.not(run.site.groups.voters(150).some(voter => voter.machine === machine))
  })
})

test('group 150 and the shardmasters are recovered after both lose their majority', async () => {
  const counters = await play({ machines: 9 }, async run => {
    const machines = await addGroup(run, 150)
    for (const machine of [...machines.slice(1), ...run.site.machines.slice(1, 3)]) {
      machine.switchOff()
      machine.volume.isLost = true
    }
  })
  assert.is(counters.get('remedy: recover the shardmasters'), 1)
  assert.is(counters.get('remedy: recover a group'), 1)
})

/** Plays `scenario` while a frozen shard keeps groups 1 and 2 from adopting any configuration. */
function duringMove(scenario: (run: MachinesRun) => Promise<unknown>) {
  return play({ machines: 5, groups: 2 }, async run => {
    await run.settle(0)
    run.moves.hold('moves stall at their last chunk')
    await run.moves.moveTwice(0)
    await scenario(run)
    await run.repaired()
    for (const gid of [1, 2])
      assert.ok(run.site.groups.leader(gid).stateMachine.config().num < run.site.config.num)
    run.moves.release()
  })
}

test('both groups of a stalled move are repaired', async () => {
  const counters = await duringMove(async ({ site }) => site.machines[3].switchOff())
  assert.is(
    counters.get('outcome: a repair completes during a move, ahead of its configuration'),
    2,
  )
})

test('a group that has left is repaired while it holds shards', async () => {
  const counters = await duringMove(async ({ site, terminal }) => {
    await terminal.change({ op: 'leave', gid: 2 })
    site.machines[3].switchOff()
  })
  assert.is(counters.get('outcome: a repair completes during a move, after a leave'), 1)
})

test('a machine is emptied and retired during a stalled move', async () => {
  await duringMove(async run => {
    await run.terminal.change({ op: 'leave', gid: 2 })
    await run.terminal.act({ op: 'decommission', name: 'm3' })
    await until(run, 'it is retired', () => run.site.world.counters.has('step: retire'))
  })
})

test('a group that joins during a stalled move is repaired before it has a shard', async () => {
  await duringMove(async run => {
    await run.terminal.act({ op: 'addGroup', gid: 3, size: null })
    await until(run, 'group 3 joins', () => run.site.groups.isPresent(3))
    run.site.groups.leader(3).machine.switchOff()
  })
})

for (const kind of REBOOTS) {
  test(`a short reboot of ${kind} moves nothing`, async () => {
    const counters = await play({ machines: 6, repairAfterMs: 12_000 }, run =>
      run.rebootBriefly(kind, 1),
    )
    assert.is(counters.get(`incident: a short reboot of ${kind}`), 1)
  })
}

test('the same seed gives the same run', async () => {
  const [first, second] = [await runMachinesSeed(3), await runMachinesSeed(3)]
  assert.is(first.violation, null)
  assert.is(first.traceHash, second.traceHash)
  assert.equal([...first.counters], [...second.counters])
})

test.run()
