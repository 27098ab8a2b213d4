// Served machines change their addresses. A machine's number stands for its address, so a move
// renames its folder.

import assert from 'node:assert/strict'
import { cpSync, lstatSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { freeBase, until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { votersIn } from '../../support/cluster/served-steps.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { prepare } from '../../support/prepare.ts'
import { importRelease, LAST_RELEASE } from '../../support/releases/releases.ts'

const test = suite('served machines that move')
const GIDS = [1, 2]
let cluster: ServedCluster
let writers: Writers
/** What must be whole after every move. */
let kept: { token: string; instance: string; lockVersion: number }
let incarnations: readonly string[]

prepare(test, async () => {
  cluster = await ServedCluster.start()
  await cluster.shardctl('group', 'add', '--wait')
  await cluster.settled(GIDS)
  const token = await cluster.shardctl('token', 'create', 'billing', '--role', 'writer')
  const clerk = cluster.clerk({ token: token.trim() })
  await clerk.put('invoice', 'paid')
  const { version: lockVersion } = await clerk.lock('job', { ttlMs: 3_600_000 })
  const instance = await eventually(
    'a history',
    /billing +\d+ +(\d+\/\d+)/,
    'key-history',
    'invoice',
  )
  await eventually('a trace', /decided/, 'trace', 'instance', instance[1])
  kept = { token: token.trim(), instance: instance[1], lockVersion }
  incarnations = await voters()
  writers = new Writers(cluster.clerk(), 2)
})
test.after(async () => {
  const stopping = writers?.stop().catch(() => undefined)
  await cluster?.stop()
  await stopping
})

let hasFailed = false
function step(name: string, work: () => Promise<void>): void {
  test(name, async () => {
    assert.ok(!hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      console.log(cluster.report())
      throw error
    })
  })
}

async function eventually(what: string, pattern: RegExp, ...command: readonly string[]) {
  let match = null
  const matches = async () => {
    match = pattern.exec(await cluster.shardctl(...command).catch(() => ''))
    return match !== null
  }
  await until(what, matches, PATIENCE_MS)
  return match
}

/** A new incarnation means that a replica's data was copied from its peers. */
async function voters(): Promise<readonly string[]> {
  return votersIn(await cluster.fullStrength(GIDS))
    .map(line => line.replace(/ \S+ /, ' '))
    .sort()
}

function copy(from: number, to: number): void {
  rmSync(cluster.home(to), { recursive: true, force: true })
  // Sockets cannot be copied, and the files of a running machine come and go.
  cpSync(cluster.home(from), cluster.home(to), {
    recursive: true,
    filter: path =>
      !path.endsWith('.tmp') && lstatSync(path, { throwIfNoEntry: false })?.isSocket() === false,
  })
}

const start = (number: number, from: number) =>
  cluster.start(number, ['--moved-from', cluster.host(from)])

async function untilAt(...numbers: readonly number[]): Promise<void> {
  const hosts = numbers.map(number => cluster.host(number)).sort()
  await cluster.untilFleet(`the machines are at ${hosts}`, ({ machines }) => {
    const areNamed = machines.every(({ name, host }) => name === host)
    return areNamed && `${machines.map(({ host }) => host).sort()}` === `${hosts}`
  })
  await cluster.settled(GIDS)
}

async function refusal(number: number, flags: readonly string[]): Promise<string> {
  const agent = cluster.start(number, flags)
  agent.output = ''
  assert.equal(await agent.gone(), 78, agent.output)
  return agent.output
}

async function checkWhole(): Promise<void> {
  const clerk = cluster.clerk({ token: kept.token })
  assert.deepEqual(await writers.check(clerk), [])
  assert.equal((await clerk.get('job')).version, kept.lockVersion)
  await assert.rejects(clerk.lock('job', { ttlMs: 1_000, timeoutMs: 0 }))
  await eventually(
    'the history',
    new RegExp(`billing .* ${kept.instance}`),
    'key-history',
    'invoice',
  )
  await eventually('the trace', /decided/, 'trace', 'instance', kept.instance)
}

step('a copy is refused without the flag, with a wrong one, and beside its original', async () => {
  await cluster.shutDown(3)
  copy(3, 4)
  cluster.start(3)
  await cluster.fullStrength(GIDS)
  const advice = `pass --moved-from ${cluster.host(3)}:${cluster.basePort}`
  assert.ok((await refusal(4, [])).includes(advice))
  assert.ok((await refusal(4, ['--moved-from', cluster.host(2)])).includes(advice))
  assert.match(await refusal(4, ['--moved-from', cluster.host(3)]), /this machine still runs at/)
})

step('one machine moves under writes, with its data', async () => {
  await cluster.kill(3)
  copy(3, 4)
  start(4, 3)
  await untilAt(1, 2, 4)
  assert.deepEqual(await voters(), incarnations)
  // It would wait for the agent, archive and dashboard under their former names.
  await cluster.shardctl('token', 'create', 'later', '--role', 'reader')
})

step('its original is refused when it returns', async () => {
  cluster.start(3)
  await cluster.untilUnready(3, 'erase this outdated copy')
  assert.deepEqual(cluster.children(3), [])
})

step('the flag does no harm after the move, even while the original responds', async () => {
  await cluster.shutDown(4)
  start(4, 3)
  await untilAt(1, 2, 4)
  assert.deepEqual(await voters(), incarnations)
  await cluster.wipe(3)
})

step('a stale copy is set aside as a rolled-back disk, and rebuilt', async () => {
  await cluster.shutDown(4)
  copy(4, 5)
  // The fleet's view may still be that of the last run, so only the replicas tell that they ran again.
  const original = cluster.start(4)
  original.output = ''
  const haveRun = () => original.output.split('ready to serve requests').length > 3
  await until('its replicas have run again', haveRun, PATIENCE_MS)
  await cluster.settled(GIDS)
  await cluster.wipe(4)
  start(5, 4)
  await untilAt(1, 2, 5)
  const before = incarnations
  incarnations = await voters()
  assert.equal(incarnations.filter(one => !before.includes(one)).length, 3)
  const files = readdirSync(join(cluster.home(5), 'data'), { recursive: true })
  assert.equal(files.filter(path => /^[^/]+\/old-\d+$/.test(path)).length, 3)
})

step('no call has failed so far', async () => {
  await writers.stop()
  assert.ok(writers.acknowledged > 0)
  assert.deepEqual([writers.unknown, writers.refused], [0, 0])
  await checkWhole()
})

step('two machines swap their addresses', async () => {
  const idAt = async (number: number) =>
    (await cluster.fullStrength(GIDS)).machines.find(({ host }) => host === cluster.host(number)).id
  const first = await idAt(1)
  await Promise.all([cluster.shutDown(1), cluster.shutDown(2)])
  for (const [from, to] of [
    [1, 9],
    [2, 1],
    [9, 2],
  ])
    renameSync(cluster.home(from), cluster.home(to))
  start(2, 1)
  start(1, 2)
  await cluster.untilFleet('the swap', ({ machines }) =>
    machines.some(({ id, host }) => id === first && host === cluster.host(2)),
  )
  await untilAt(1, 2, 5)
  assert.deepEqual(await voters(), incarnations)
  await checkWhole()
})

step('all three move at once, after a power cut', async () => {
  const moves = [1, 2, 5].map((from, index) => [from, 6 + index])
  await Promise.all(moves.map(([from]) => cluster.kill(from)))
  cluster.founders = [6, 7, 8]
  for (const [from, to] of moves) {
    renameSync(cluster.home(from), cluster.home(to))
    start(to, from)
  }
  await untilAt(6, 7, 8)
  assert.deepEqual(await voters(), incarnations)
  await checkWhole()
})

step('addresses become names with other ports, and a released Clerk follows', async () => {
  const bases = [await freeBase(), await freeBase(), await freeBase()]
  const list = bases.map(base => `localhost:${base}`).join()
  await Promise.all(cluster.founders.map(number => cluster.shutDown(number)))
  for (const [index, number] of cluster.founders.entries()) {
    const place = ['--host', 'localhost', '--base-port', `${bases[index]}`, '--join', list]
    cluster.start(number, [...place, '--moved-from', `${cluster.host(number)}:${cluster.basePort}`])
  }
  cluster.address = `https://localhost:${bases[0] + 100}`
  for (const base of bases)
    await eventually('a name', new RegExp(`localhost-${base}`), 'machine', 'list')
  await checkWhole()
  const { Clerk } = await importRelease(LAST_RELEASE)
  const access = { token: kept.token, ca: () => cluster.ca, timeoutMs: PATIENCE_MS }
  const shardmasters = bases.map(base => `https://localhost:${base + 1}`)
  for (const given of [{ endpoints: [cluster.address] }, { shardmasters }]) {
    const released = new Clerk({ ...given, ...access })
    try {
      assert.deepEqual(await writers.check(released), [])
      await released.put('invoice', 'archived')
    } finally {
      await released.close()
    }
  }
})

test.run()
