// Three machines under client load, whose agents and processes are killed, stopped and started twice.

import fs from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { isRunning, PATIENCE_MS } from '../../support/cluster/served.ts'
import { servedSteps, votersIn } from '../../support/cluster/served-steps.ts'

const steps = servedSteps("a machine's agent", {})

/** Waits for a text in the output that follows this call. */
function untilSays(agent, pattern: RegExp): Promise<void> {
  const from = agent.output.length
  return until(`${pattern}`, () => pattern.test(agent.output.slice(from)), PATIENCE_MS)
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

steps.add('a second agent on the volume is refused', async cluster => {
  const link = join(cluster.folder, 'link')
  fs.symlinkSync(cluster.home(3), link)
  const second = cluster.start(4, ['--data', link, '--host', cluster.host(3)])
  assert.is(await second.gone(), 75)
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

steps.add('machines start from their own disks while the shardmasters are down', async cluster => {
  cluster.start(3)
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

steps.run()
