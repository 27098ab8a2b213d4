// Three machines under client load, and what operators do to them: stops, copies, lost disks and
// replacements. No process gets a seat that it was not given.

import fs from 'node:fs'
import { basename, join } from 'node:path'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { childrenOf, isRunning, PATIENCE_MS } from '../../support/cluster/managed.ts'
import { managedSteps, votersIn } from '../../support/cluster/managed-steps.ts'

const steps = managedSteps("a machine's agent and identity", { machines: 3, groups: 1 })

/** Waits for a text in the output that follows this call. */
function untilSays(agent, pattern: RegExp): Promise<void> {
  const from = agent.output.length
  return until(`${pattern}`, () => pattern.test(agent.output.slice(from)), PATIENCE_MS)
}

function edit(folder: string, changes: object): void {
  const file = join(folder, 'machine.json')
  fs.writeFileSync(file, JSON.stringify({ ...JSON.parse(fs.readFileSync(file)), ...changes }))
}

function untilMissed(cluster, number: number) {
  return cluster.untilFleet(`machine ${number} is missed`, ({ machines }) =>
    machines.some(
      ({ name, state, silentMs }) =>
        name === cluster.host(number) && state !== 'retired' && silentMs > 5_000,
    ),
  )
}

function copyOf(cluster, number: number, name: string, omitted = /^(lock-|reserve$)/): string {
  const copy = join(cluster.folder, name)
  const filter = (path: string): boolean => !omitted.test(basename(path))
  fs.cpSync(cluster.home(number), copy, { recursive: true, filter })
  return copy
}

steps.add('a child is restarted and counted, and gets SIGHUP', async cluster => {
  process.kill(cluster.children(3)[0], 'SIGKILL')
  await cluster.untilFleet('the exit is reported', ({ machines }) =>
    machines.some(({ last }) => last?.replicas.some(one => one.uncleanExits === 1 && one.observed)),
  )
  await cluster.fullStrength()
  cluster.agent(3).signal('SIGHUP')
  await Promise.all(
    ['agent', 'shardmaster\\S*', 'host0'].map(name =>
      untilSays(cluster.agent(3), new RegExp(`Z ${name} info reloaded the peer token`)),
    ),
  )
})

steps.add('a second agent on the folder is refused', async cluster => {
  const link = join(cluster.folder, 'link')
  fs.symlinkSync(cluster.home(3), link)
  const second = cluster.run(link)
  assert.is(await second.gone(), 78)
  assert.match(second.output, 'is this machine running already?')
})

steps.add(
  'children end with a killed agent, and a stop returns only after they have',
  async cluster => {
    const { machines } = await cluster.fullStrength()
    const count = 2 + machines.find(one => cluster.numberOf(one) === 3).services.length
    const orphans = cluster.children(3)
    assert.is(orphans.length, count)
    await cluster.agent(3).kill('SIGKILL')
    await until('the children have ended', () => !orphans.some(isRunning), PATIENCE_MS)
    await untilSays(cluster.start(3), /following the shardmasters' orders/)
    await cluster.fullStrength()
    const children = cluster.children(3)
    process.kill(children[0], 'SIGSTOP')
    assert.is(await cluster.shutDown(3), 0)
    assert.equal([children.length, children.filter(isRunning)], [count, []])
  },
)

steps.add('a broken folder makes the command fail, and names the cause', async cluster => {
  const cases = [
    [folder => edit(folder, { basePort: 'x' }), /machine\.json.*basePort/],
    [folder => edit(folder, { host: cluster.host(9) }), /node\.crt is for .* not for/],
    [folder => fs.writeFileSync(join(folder, 'tls/node.key'), 'no key'), /node\.key/],
    [folder => fs.chmodSync(join(folder, 'peer.token'), 0o644), /peer\.token/],
    [folder => fs.writeFileSync(join(folder, 'tokens.json'), '{'), /tokens\.json/],
    [folder => fs.writeFileSync(join(folder, 'data/agent.json'), ''), /agent\.json/],
    [folder => edit(folder, { bind: cluster.host(2) }), /is in use/],
  ]
  for (const [index, [damage, cause]] of cases.entries()) {
    const folder = copyOf(cluster, 3, `broken-${index}`, /^(lock-|kv1$|shardmaster$)/)
    damage(folder)
    const agent = cluster.run(folder)
    await until('it has ended', () => !agent.isRunning, PATIENCE_MS)
    assert.is(await agent.gone(), 78, agent.output)
    assert.match(agent.output, cause)
    assert.not.match(agent.output, 'started a process')
  }
})

steps.add('a copy of a folder that runs elsewhere is refused and named', async cluster => {
  // On one host, another address of its own stands for 0.0.0.0 on another machine.
  const copy = copyOf(cluster, 3, 'stray')
  edit(copy, { bind: cluster.host(9) })
  cluster.start(3)
  const before = votersIn(await cluster.fullStrength())
  const stray = cluster.run(copy)
  await untilSays(stray, /the cluster refuses this machine/)
  const { applicants } = await cluster.untilFleet('it is named', view => view.applicants.length > 0)
  assert.equal([applicants[0].name, applicants[0].state], [cluster.host(3), 'refused'])
  await until('it runs nothing', () => childrenOf(stray.pid).length === 0, PATIENCE_MS)
  const from = stray.output.length
  await cluster.kill(3)
  await untilMissed(cluster, 3)
  cluster.start(3)
  assert.equal(votersIn(await cluster.fullStrength()), before)
  assert.not.match(stray.output.slice(from), 'started a process')
  await stray.kill('SIGTERM')
})

steps.add('machines start from their own disks while the shardmasters are down', async cluster => {
  const before = votersIn(await cluster.fullStrength())
  await cluster.clerk().put('kept', 'yes')
  const directory = (number: number): string => join(cluster.home(number), 'data/shardmaster')
  const all = [1, 2, 3]
  await Promise.all(all.map(number => cluster.kill(number)))
  for (const number of all) {
    fs.renameSync(directory(number), `${directory(number)}.away`)
    cluster.start(number)
  }
  const isRead = async () => `${(await cluster.request(cluster.url(2, 1), '/v1/kv/kept')).body}`
  await until('a key is read', async () => (await isRead()) === 'yes', PATIENCE_MS)
  for (const number of all) {
    assert.not(fs.existsSync(directory(number)), 'no directory is created without orders')
    fs.renameSync(`${directory(number)}.away`, directory(number))
  }
  assert.equal(votersIn(await cluster.fullStrength()), before)
})

steps.add(
  'a machine without its disk waits, founds nothing, and is then rebuilt',
  async cluster => {
    await cluster.wipe(2)
    await untilMissed(cluster, 2)
    cluster.install(2)
    await untilSays(cluster.start(2), /waiting for admission.*check the mount/)
    await cluster.untilFleet('it is listed', ({ applicants }) =>
      applicants.some(
        ({ name, reason }) => name === cluster.host(2) && /check the mount/.test(reason),
      ),
    )
    assert.equal(cluster.children(2), [])
    await cluster.repairAfter(3_000)
    await cluster.untilFleet('the old id is retired', ({ machines }) =>
      machines.some(({ name, state }) => name === cluster.host(2) && state === 'retired'),
    )
    await cluster.repairAfter(3_600_000)
    await cluster.fullStrength()
  },
)

steps.add('a machine that was replaced cannot take its seats back', async cluster => {
  for (const old of [3, 4]) {
    const [name, successor] = [cluster.host(old), cluster.host(old + 1)]
    await cluster.shardglass('replace', '--machine', name, '--with', successor)
    await cluster.kill(old)
    cluster.start(old + 1)
    await cluster.untilFleet(`machine ${old} is retired`, ({ machines }) =>
      machines.some(one => one.name === name && one.state === 'retired'),
    )
  }
  const before = votersIn(await cluster.fullStrength())
  assert.is(before.filter(line => line.includes(`${cluster.host(5)} `)).length, 2)
  await untilSays(cluster.start(4), /the cluster refuses this machine.*retired/)
  await cluster.kill(5)
  await untilMissed(cluster, 5)
  cluster.start(5)
  assert.equal(votersIn(await cluster.fullStrength()), before)
  assert.equal(cluster.children(4), [])
  assert.ok(fs.existsSync(join(cluster.home(4), 'data/kv1/store')), 'a refusal deletes nothing')
})

steps.run()
