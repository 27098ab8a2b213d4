// Under agents, the shardmasters and then a group lose all their disks.

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { refound } from '../../../ops/machine/deploy/refound.ts'
import { isSilent } from '../../../server/shardmaster/fleet/view.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('founding again under agents')
const KEYS = Array.from({ length: 20 }, (_, at) => `key/${at}`)
const REPAIR_AFTER_MS = 15_000
let cluster: ServedCluster

prepare(test, async () => {
  cluster = await ServedCluster.start()
  await cluster.repairAfter(REPAIR_AFTER_MS)
  const clerk = cluster.clerk()
  for (const key of KEYS) await clerk.put(key, key)
  const hasOrders = (number: number): boolean =>
    new RegExp(`"repairAfterMs": ?${REPAIR_AFTER_MS}\\b`).test(
      readFileSync(join(cluster.home(number), 'data/agent.json'), 'utf8'),
    )
  await until('the agents know the setting', () => [1, 2, 3].every(hasOrders), PATIENCE_MS)
})
test.after(() => cluster?.stop())

let isIntact = true

/** Each step continues from the one before, so none waits in vain after a failure. */
function step(name: string, run: () => Promise<void>): void {
  test(name, async () => {
    assert.ok(isIntact, 'an earlier step has failed')
    isIntact = false
    await run()
    isIntact = true
  })
}

async function shardctl(code: number, ...args: string[]): Promise<string> {
  const said = await runShardctl([...cluster.access, '--timeout', '60', ...args], {})
  const text = `${said.out}${said.err}`
  assert.is(said.code, code, `${args.join(' ')}: ${text}\n${cluster.report()}`)
  return text
}

const hosts = (...numbers: number[]) => numbers.map(number => cluster.host(number))

/** Resolves to what `shardglass refound` prints, also if it refuses. */
function refoundSays(...flags: string[]): Promise<string> {
  const all = hosts(1, 2, 3).map(host => `${host}:${cluster.basePort}`)
  const args = ['--join', all.join(), ...cluster.access.slice(2), ...flags]
  return refound(args).then(lines => lines.join('\n'), String)
}

/** Reboots the machines without this part of their `data/`. */
async function lose(name: string, ...numbers: number[]): Promise<void> {
  await Promise.all(numbers.map(number => cluster.shutDown(number)))
  for (const number of numbers) {
    rmSync(join(cluster.home(number), 'data', name), { recursive: true })
    cluster.start(number)
  }
}

function untilAdvised(advice: string, ...numbers: number[]): Promise<void> {
  const isAdvised = async (number: number): Promise<boolean> => {
    const answer = await cluster.request(cluster.url(number, 'agent'), '/readyz')
    return String(answer.body).includes(advice) && cluster.agent(number).output.includes(advice)
  }
  const areAdvised = async () => (await Promise.all(numbers.map(isAdvised))).every(Boolean)
  return until(`the agents advise ${advice}`, areAdvised, PATIENCE_MS)
}

async function fullStrength(): Promise<void> {
  await cluster.fullStrength().catch(cause => {
    throw new Error(cluster.report(), { cause })
  })
}

async function rebuild(): Promise<void> {
  const preview = await shardctl(2, 'recover')
  assert.match(preview, 'No key is lost')
  assert.not.match(preview, 'marked as lost')
  assert.match(await shardctl(0, 'recover', '--yes'), /available again.*repair resume/s)
  // A record that is learnt back later would pause the controller again.
  const running = [1, 2, 3, 4, 5, 6, 7, 8, 9].filter(number => cluster.agent(number).isRunning)
  await cluster.untilFleet('every running machine is listed', ({ machines }) =>
    running.every(number => machines.some(one => one.name === cluster.host(number) && one.last)),
  )
  assert.is((await cluster.shardmasters.machines(0)).repairAfterMs, REPAIR_AFTER_MS)
  await shardctl(0, 'repair', 'resume')
  await fullStrength()
  const clerk = cluster.clerk()
  for (const key of KEYS) assert.is(String((await clerk.get(key))?.value), key)
}

async function beginEmpty(...numbers: number[]): Promise<void> {
  const preview = await shardctl(2, 'recover', '1')
  assert.match(preview, 'LOST: all keys of shards 0-5', preview)
  for (const host of hosts(...numbers))
    assert.match(preview, new RegExp(`directories on .*${host}`))
  assert.match(await shardctl(0, 'recover', '1', '--yes'), 'began empty, and is available again')
  await fullStrength()
  const clerk = cluster.clerk()
  assert.not.ok(await clerk.get(KEYS[0]))
  await clerk.put(KEYS[0], 'new')
}

step('shardmasters that have their data are not founded again', async () => {
  assert.match(await refoundSays('--yes'), 'objects')
})

step('the shardmasters are founded again in place', async () => {
  await lose('shardmaster', 1, 2, 3)
  await untilAdvised('shardglass refound', 1, 2, 3)
  assert.match(await refoundSays(), `start on ${hosts(1, 2, 3).join(', ')}.`)
  for (const _ of ['once', 'again'])
    assert.match(await refoundSays('--yes'), 'Empty shardmasters run')
  await rebuild()
})

step('a group whose machines are lost begins empty on others, and they are retired', async () => {
  await shardctl(0, 'repair', 'pause')
  for (const number of [4, 5, 6]) cluster.start(number)
  await cluster.untilFleet('six machines run', ({ machines }) => machines.length === 6)
  for (const [replica, host] of hosts(4, 5, 6).entries()) {
    await shardctl(0, 'members', 'replace', `0/${replica}`, host)
    await fullStrength()
  }
  cluster.address = cluster.url(4, 'api')
  for (const number of [1, 2, 3]) await cluster.kill(number)
  // Until then their last reports count, and show that the group has data.
  await cluster.untilFleet('the lost machines are silent', ({ machines }) =>
    machines.filter(({ name }) => hosts(1, 2, 3).includes(name)).every(isSilent),
  )
  await shardctl(0, 'repair', 'resume')
  await beginEmpty(4, 5, 6)
  for (const host of hosts(1, 2, 3)) await shardctl(0, 'machine', 'decommission', host, '--wait')
})

step('a group whose directories are lost begins empty in place', async () => {
  await lose('kv1', 4, 5, 6)
  await cluster.untilFleet('three empty replicas run', ({ machines }) => {
    const replicas = machines.flatMap(({ last }) => last?.replicas ?? [])
    return replicas.filter(one => one.gid === 1 && one.observed?.formation === null).length === 3
  })
  await beginEmpty(4, 5, 6)
})

test.run()
