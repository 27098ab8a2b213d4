// A cluster from the README's commands grows to four machines, and loses two: those with both
// dashboards, a group's majority, and a vote in each other group. The operator recovers it, and then
// types only the commands that the recovery has printed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Pages } from '../../lab/incidents/dashboard.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ReadmeCluster } from '../../support/cluster/readme-cluster.ts'
import { PATIENCE_MS } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import { printedSteps } from '../../support/printed-steps.ts'

const test = suite('following the steps that a recovery prints')
const KEYS = Array.from({ length: 30 }, (_, at) => `key/${at}`)
const GIDS = [1, 2]
/** The group on the machines 1, 2 and 4. */
const DOOMED = 2
const LOST = [1, 2]
let cluster: ReadmeCluster
let credentials = null
let printed = ''

prepare(test, async () => {
  cluster = await ReadmeCluster.deploy()
  cluster.start(4)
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

async function run(...args: string[]) {
  const { code, out, err } = await runShardctl([...cluster.access, '--timeout', '60', ...args], {})
  return { code, text: `${out}${err}` }
}

async function shardctl(expected: number, ...args: string[]): Promise<string> {
  const { code, text } = await run(...args)
  assert.is(code, expected, `${args.join(' ')}: ${text}\n${cluster.report()}`)
  return text
}

/** Calls the front of machine 3, which starts a moment after the credentials exist. */
async function etcd(path: string, json: object) {
  const front = { ...credentials, endpoints: [cluster.url(3, 'front')] }
  let reply = null
  const responds = async () => {
    reply = await cluster.etcd(front, path, json).catch(() => null)
    return reply !== null
  }
  await until(`the front responds to ${path}`, responds, PATIENCE_MS)
  return reply
}

async function assertData(): Promise<void> {
  const clerk = cluster.clerk()
  for (const key of KEYS) assert.is(String((await clerk.get(key))?.value), key)
  const { kvs } = await etcd('kv/range', { key: btoa('key/'), range_end: btoa('key0') })
  assert.equal(
    kvs.map(({ value }) => atob(value)),
    KEYS.toSorted(),
  )
}

/** Returns once the controller has followed, since its configuration could void the next change. */
async function moveToFourth(gid: number, from: number): Promise<void> {
  const { machines } = await cluster.shardmasters.machines(0)
  const { replica } = machines[from - 1].replicas.find(one => one.gid === gid)
  await shardctl(0, 'members', 'replace', `${gid}/${replica}`, cluster.host(4))
  await cluster.untilFleet(`machine 4 has group ${gid}`, ({ machines }) =>
    machines[3].replicas.some(one => one.gid === gid),
  )
}

async function slotsAt(number: number) {
  return JSON.parse((await cluster.request(cluster.url(number, DOOMED), '/v1/status')).body).slots
}

step("the README's cluster has its key, and takes a fourth machine", async () => {
  assert.is(await shardctl(0, 'get', 'greeting'), 'hello')
  // Evening out, of replicas or of shards, would race with the changes below.
  await shardctl(0, 'balancer', 'off')
  await shardctl(0, 'repair', 'pause')
  await cluster.untilFleet('four machines run', ({ machines }) => machines.length === 4)
  await shardctl(0, 'group', 'add', '--wait')
  await moveToFourth(0, 1)
  await moveToFourth(1, 2)
  credentials = await cluster.credentials('default')
  const [{ shard, gid }] = JSON.parse(await shardctl(0, 'keyspace', 'list', '--json')).keyspaces
  if (gid !== DOOMED) await shardctl(0, 'move', `${shard}`, `${DOOMED}`, '--wait')
  const fleet = await cluster.fullStrength(GIDS)
  await shardctl(0, 'repair', 'resume')
  const layout = fleet.machines.map(({ replicas, services }) => [
    ...replicas.flatMap(({ gid, order }) => (order === 'run' ? gid : [])).sort(),
    ...services.toSorted(),
  ])
  assert.equal(layout, [
    [1, 2, 'archive', 'dashboard'],
    [0, 2, 'archive', 'dashboard'],
    [0, 1],
    [0, 1, 2],
  ])
})

step('a recovery brings back the native keys and the keyspace', async () => {
  const clerk = cluster.clerk()
  for (const key of KEYS) {
    await clerk.put(key, key)
    await etcd('kv/put', { key: btoa(key), value: btoa(key) })
  }
  const decided = Math.max(...(await Promise.all([1, 2, 4].map(slotsAt))).map(one => one.decided))
  await until(
    'the survivor has all',
    async () => (await slotsAt(4)).applied >= decided,
    PATIENCE_MS,
  )
  for (const number of LOST) await cluster.kill(number)
  await cluster.untilFleet('the controller stands still', ({ standstill }) => standstill !== null)

  const preview = await shardctl(2, 'recover')
  assert.match(preview, `in this order: group ${DOOMED}.`)
  assert.match(preview, `Switch off first: machine ${cluster.host(1)}, machine ${cluster.host(2)}.`)
  printed = await shardctl(0, 'recover', '--yes')
  await assertData()
})

step('no advice starts the lost machines, and a survivor starts the dashboard', async () => {
  const advice = `${await shardctl(1, 'health')}${await shardctl(0, 'repair', 'status')}`
  assert.match(advice, 'keep it switched off')
  assert.match(advice, '2 of the 4 machines that hold voters are unreachable')
  assert.not.match(advice, /\bstart (the|it|them|its)\b/i)
  for (const number of [3, 4]) {
    const pages = new Pages({ url: cluster.url(number, 'dashboard'), token: cluster.token })
    const read = () => pages.text('/machines').catch(String)
    const shows = async () => (await read()).includes('controller stands still')
    await until(`machine ${number} leads to a dashboard`, shows, PATIENCE_MS)
  }
  const { machines } = await cluster.shardmasters.machines(0)
  for (const number of LOST) assert.is(machines[number - 1].services.length, 2)
})

step('the printed steps end at full strength', async () => {
  const running = [3, 4]
  for (const { command, times } of printedSteps(printed)) {
    const [program, ...args] = command.split(' ')
    if (program === 'shardglass') {
      for (const number of [5, 6, 7, 8].slice(0, times)) {
        cluster.startWith(number, command.replace('NEW_HOST', cluster.host(number)))
        running.push(number)
      }
    } else if (command === 'shardctl machine list') {
      const showsAll = async () => {
        const { text } = await run(...args)
        return running.every(number =>
          new RegExp(`^${cluster.host(number)} .*active`, 'm').test(text),
        )
      }
      await until('it shows every machine that runs', showsAll, PATIENCE_MS)
    } else if (command === 'shardctl health') {
      // A check of a cluster under repair takes long, and slows the repair.
      await cluster.fullStrength(GIDS)
      await until('it is good', async () => (await run(...args)).code === 0, PATIENCE_MS)
    } else await shardctl(0, ...args)
  }
  assert.equal(running, [3, 4, 5, 6], printed)
  await cluster.fullStrength(GIDS)
  await cluster.untilFleet('the lost machines are retired', ({ machines }) =>
    LOST.every(number => machines[number - 1].state === 'retired'),
  )
  await assertData()
})

test.run()
