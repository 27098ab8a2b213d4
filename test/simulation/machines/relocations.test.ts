// Directed runs in which machines change their addresses. test/mutants/relocations.ts plants bugs against them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { play, until } from './directed.ts'
import type { Machine } from './machine.ts'
import { STEPS } from './relocations.ts'
import type { MachinesRun } from './run-seed.ts'
import { KnownLimit } from './twins.ts'

const test = suite('simulated machines that change their addresses')

const QUARANTINED = 'outcome: an outdated twin is quarantined'

type Scenario = (run: MachinesRun) => Promise<unknown>

/** No repair hides a move that fails. */
function served(options, scenario: Scenario) {
  return play({ machines: 3, isServed: true, ...options }, async run => {
    await run.settle(0)
    await run.terminal.act({ op: 'repairAfter', ms: 600_000 })
    await scenario(run)
  })
}

/** Also fails if any replica is rebuilt. */
function keepingData(options, scenario: Scenario) {
  return served(options, async run => {
    const { groups } = run.site
    const voters = () => [0, 1].map(gid => groups.memberships.get(gid).members)
    const before = voters()
    await scenario(run)
    await run.settle(0)
    assert.equal(voters(), before)
  })
}

async function start({ relocations }: MachinesRun, machines: readonly Machine[]) {
  for (const machine of machines) machine.switchOn()
  assert.ok(await relocations.recorded(machines), 'the move is recorded')
  for (const { volume } of machines) assert.is(volume.state.refusal, null)
}

function move(run: MachinesRun, machines: readonly Machine[], to?: Machine['address'][]) {
  run.relocations.readdress(machines, to)
  return start(run, machines)
}

function follower({ site }: MachinesRun): Machine {
  return site.machines.findLast(machine => machine !== site.groups.leader(0).machine)
}

function runsNothing({ volume }: Machine): boolean {
  return volume.directories.every(({ isUp }) => !isUp)
}

test('a machine keeps its data at a new address, and the flag may stay', async () => {
  const counters = await keepingData({}, async run => {
    const [machine] = run.site.machines
    await move(run, [machine])
    await run.settle(0)
    machine.switchOff()
    machine.switchOn()
    assert.is(machine.volume.state.move, undefined)
    const { machines } = await run.terminal.view()
    assert.equal(machines.map(({ name }) => name).join(), 'm1,m2,n0')
  })
  assert.is(counters.get('step: relocate'), 1)
})

test('all machines change their addresses at once', async () => {
  await keepingData({ machines: 6 }, run => move(run, run.site.machines))
})

for (const count of [1, 2, 3]) {
  test(`a group that stays finds the shardmasters when ${count} of them move`, async () => {
    await keepingData({ machines: 6 }, run => move(run, run.site.machines.slice(0, count)))
  })
}

test('a machine finds a shardmaster that was added while it was away', async () => {
  await served({ machines: 7 }, async run => {
    const { site, terminal } = run
    const mover = site.machines[3]
    mover.switchOff()
    await terminal.act({ op: 'decommission', name: 'm0' })
    await until(run, 'm0 is replaced', () => site.world.counters.has('step: retire'))
    await move(run, site.machines.slice(1, 3))
    site.machines[0].switchOff()
    run.relocations.readdress([mover])
    mover.join = [site.groups.voters(0).find(({ replica }) => replica === 3).machine.address]
    for (const other of site.groups.voters(1).filter(({ isUp }) => isUp)) other.machine.switchOff()
    await start(run, [mover])
    for (const { machine } of site.groups.voters(1)) if (!machine.isOn) machine.switchOn()
  })
})

test('two machines swap addresses in one step', async () => {
  const counters = await keepingData({ machines: 4 }, async run => {
    const { site, relocations } = run
    const pair = site.machines.slice(2)
    relocations.readdress(pair, pair.map(({ address }) => address).reverse())
    pair[0].switchOn()
    await site.time.sleep(8_000)
    assert.not(site.world.counters.has('step: relocate'), 'the first waits for the second')
    await start(run, pair.slice(1))
  })
  assert.is(counters.get('step: relocate'), 1)
})

test('a machine swaps addresses together with its former disk', async () => {
  const counters = await play({ machines: 3, isServed: true }, async run => {
    const { site } = run
    const pair = site.machines.slice(1)
    await run.settle(0)
    pair[0].switchOff()
    pair[0].switchOn(pair[0].emptyVolume())
    await until(run, 'it is admitted', () => pair[0].volume.state.assignment !== null)
    await until(run, 'it is repaired', () => [0, 1].every(gid => site.groups.isAtFullStrength(gid)))
    await move(run, pair, pair.map(({ address }) => address).reverse())
  })
  assert.is(counters.get('step: retire'), 1)
})

for (const step of ['the move is saved', 'the address is saved', 'the move is recorded'] as const) {
  test(`a machine moves on, or back, once ${step}`, async () => {
    await keepingData({}, async run => {
      for (const isBack of [false, true]) {
        const machine = follower(run)
        const { address } = machine
        run.relocations.crashAt(step, () => machine)
        run.relocations.readdress([machine])
        machine.switchOn()
        await until(run, 'it crashes', () => !machine.isOn)
        await move(run, [machine], isBack ? [address] : undefined)
        await run.settle(0)
      }
    })
  })
}

for (const victim of ['the mover', 'the leader']) {
  test(`a move survives a crash of ${victim} at every step`, async () => {
    const counters = await keepingData({}, async run => {
      for (const step of STEPS) {
        const mover = follower(run)
        const leader = run.site.groups.leader(0).machine
        run.relocations.crashAt(step, () => (victim === 'the mover' ? mover : leader))
        await move(run, [mover])
        await run.settle(0)
      }
    })
    for (const step of STEPS) assert.is(counters.get(`incident: a crash once ${step}`), 1, step)
  })
}

test('a machine moves during a stalled handoff', async () => {
  await served({ machines: 5, groups: 2 }, async run => {
    run.moves.hold('moves stall at their last chunk')
    await run.moves.moveTwice(0)
    await run.terminal.change({ op: 'leave', gid: 2 })
    await move(run, run.site.machines.slice(2, 4))
    await run.repaired()
    run.moves.release()
    await run.terminal.act({ op: 'repairAfter', ms: 6_000 })
  })
})

test('a learner moves during a repair', async () => {
  await play({ isServed: true }, async run => {
    const { site } = run
    await run.settle(0)
    const { length } = site.replicas
    site.machines[3].switchOff()
    await until(run, 'a learner starts', () => site.replicas.length > length)
    await move(run, [site.replicas.at(-1).machine])
  })
})

test('a group is founded although its machines move', async () => {
  await served({ machines: 6 }, async run => {
    const { site, terminal } = run
    await terminal.act({ op: 'addGroup', gid: 2, size: null })
    await until(run, 'a founder starts', () => site.running(2).length > 0)
    await move(run, site.machines)
    await until(run, 'group 2 joins', () => site.groups.isPresent(2))
  })
})

test('a survivor that has swapped addresses keeps its seat through a recovery', async () => {
  const counters = await play({ machines: 4, founders: 3, isServed: true }, async run => {
    const { site, relocations } = run
    // This leaves m3 without a replica.
    await run.terminal.act({ op: 'pause' })
    await site.time.sleep(2_000)
    for (const machine of site.machines.slice(0, 2)) {
      machine.switchOff()
      machine.volume.isLost = true
    }
    const pair = site.machines.slice(2)
    relocations.readdress(pair, pair.map(({ address }) => address).reverse())
    for (const machine of pair) machine.switchOn()
    await site.time.sleep(5_000)
  })
  assert.is(counters.get('remedy: give a removed survivor its address'), 1)
})

test('a shardmaster whose move is recorded just before a rebuild keeps its seat', async () => {
  const counters = await play({ machines: 4, founders: 3, isServed: true }, async run => {
    const { site, relocations } = run
    const leader = site.groups.leader(0).machine
    const [dead, moved] = site.machines.slice(0, 3).filter(machine => machine !== leader)
    // The leader has the move in its log, and loses its majority before the group can follow.
    site.onRelocationStep = step => {
      if (step !== 'the move is proposed') return
      dead.switchOff()
      dead.volume.isLost = true
    }
    relocations.readdress([moved])
    for (const replica of moved.volume.directories) replica.node.wipe('0'.repeat(32))
    moved.switchOn()
    await site.time.sleep(10_000)
  })
  assert.is(counters.get('remedy: recover the shardmasters'), 1)
})

test('a start at another address is refused without the flag', async () => {
  await keepingData({}, async run => {
    const machine = follower(run)
    run.relocations.readdress([machine])
    const { movedFrom } = machine
    machine.movedFrom = null
    machine.switchOn()
    assert.not(machine.isOn)
    machine.movedFrom = movedFrom
    await start(run, [machine])
  })
})

test('a copy does not start while its original responds', async () => {
  await keepingData({}, async run => {
    const copy = run.relocations.copyOf(follower(run))
    copy.switchOn()
    assert.not(copy.isOn)
  })
})

test('a copy that cannot reach its original is refused by the shardmasters', async () => {
  const counters = await keepingData({}, async run => {
    const original = follower(run)
    const copy = run.relocations.copyOf(original)
    copy.cannotReach = original
    copy.switchOn()
    await run.relocations.recorded([copy])
    assert.match(copy.volume.state.refusal, 'still runs')
    assert.ok(copy.volume.directories.every(({ node }) => node.starts === 0))
  })
  assert.not(counters.has('step: relocate'))
})

test('a copy that reaches only the replicas gets no vote beside its original', async () => {
  const counters = await keepingData({}, async run => {
    const original = follower(run)
    const copy = run.relocations.copyOf(original)
    copy.cannotReach = original
    copy.cutOff = 'agent'
    copy.switchOn()
    await run.site.time.sleep(15_000)
    copy.switchOff()
  })
  assert.ok(counters.has('outcome: a duplicate process is refused'))
})

test('an original that returns is refused by the shardmasters', async () => {
  await keepingData({}, async run => {
    const original = follower(run)
    const copy = run.relocations.exactCopyOf(original)
    await start(run, [copy])
    await run.settle(0)
    copy.switchOff()
    original.switchOn()
    await run.site.time.sleep(8_000)
    assert.match(original.volume.state.refusal, 'erase this outdated copy')
    assert.ok(runsNothing(original))
    copy.switchOn()
  })
})

test('an original that returns is refused by its peers, also while its copy is down', async () => {
  const counters = await served({}, async run => {
    const original = follower(run)
    const copy = run.relocations.exactCopyOf(original)
    await start(run, [copy])
    await run.settle(0)
    await run.site.time.sleep(3_000)
    copy.switchOff()
    original.cutOff = 'agent'
    original.switchOn()
    await run.site.time.sleep(15_000)
    // The shardmasters fall back on the addresses in their flags, and so take its emptied directory as a learner.
    assert.not(run.site.groups.voters(1).some(({ machine }) => machine === original))
    original.switchOff()
    copy.switchOn()
  })
  assert.is(counters.get(QUARANTINED), 2)
})

/** Copies a running machine, lets both groups go on, and then loses the machine. */
async function staleCopy(run: MachinesRun, original: Machine): Promise<Machine> {
  const copy = run.relocations.copyOf(original)
  await run.terminal.change({ op: 'move', shard: 0, gid: 1 })
  await run.site.time.sleep(5_000)
  original.switchOff()
  original.volume.isLost = true
  return copy
}

test('the replicas of a stale copy are rebuilt', async () => {
  const counters = await served({}, async run => {
    await start(run, [await staleCopy(run, run.site.groups.leader(0).machine)])
  })
  assert.is(counters.get(QUARANTINED), 2)
})

test('a stale copy votes with a peer that has missed what it lacks', async () => {
  const run = served({}, async run => {
    const [original, absent, witness] = run.site.machines
    absent.switchOff()
    const copy = await staleCopy(run, original)
    witness.switchOff()
    absent.switchOn()
    await start(run, [copy])
  })
  assert.instance(await run.catch(error => error), KnownLimit)
})

test.run()
