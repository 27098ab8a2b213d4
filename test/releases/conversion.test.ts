// Release 0.3.0 makes and runs a deployment, with one machine from `replace` and one from `add`. It
// is then upgraded, and converted by the commands of docs/operate/folders.md, under load.

import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk, ShardmasterClient } from '../../server/client/clerk.ts'
import { Child, ROOT } from '../support/cluster/child.ts'
import { freeBase, until } from '../support/cluster/cluster.ts'
import { blocks, commandOf, SCP } from '../support/cluster/deploy-page.ts'
import { PATIENCE_MS } from '../support/cluster/served.ts'
import { Writers } from '../support/cluster/writers.ts'
import { releaseRoot } from '../support/releases/releases.ts'

const test = suite('converting a deployment of 0.3.0')
const folder = mkdtempSync(join(tmpdir(), 'conversion-'))
const OLD = join(folder, 'release')
const NET = `127.62.${process.pid % 250}.`
const CTL = 'shardctl --context prod/admin --timeout 3min'
const MACHINES = [1, 2, 4, 5]
const [CONVERT, PREPARE, UNDER_RUN, UNDER_SYSTEMD] = blocks('Convert a deployment of 0.3.0')
const running = new Map<number, Child>()
let hasFailed = false
let base = 0
let clerk: Clerk
let masters: ShardmasterClient
let writers: Writers
let voters: string

test.after(async () => {
  const stopping = writers?.stop().catch(() => undefined)
  await Promise.all([clerk?.close(), masters?.close()])
  await Promise.all([stopping, ...[...running.values()].map(child => child.kill('SIGTERM'))])
  rmSync(folder, { recursive: true, force: true })
})

/** Each builds on those before it. */
function step(name, work) {
  test(name, async () => {
    assert.not(hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      for (const [who, { output }] of running) console.log(`\n${who}: ${output.slice(-3_000)}`)
      throw error
    })
  })
}

const homeOf = number => join(folder, 'homes', NET + number)

/** The stored build lacks the two scripts that start its programs, so it gets today's. */
function installBoth() {
  cpSync(releaseRoot('78150234'), OLD, { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(OLD, 'node_modules'))
  for (const script of ['ops/shardglass.sh', 'ops/supervise.sh'])
    cpSync(join(ROOT, script), join(OLD, script))
  for (const [name, root] of Object.entries({ old: OLD, new: ROOT })) {
    mkdirSync(join(folder, name))
    symlinkSync(join(root, 'ops/shardglass.sh'), join(folder, name, 'shardglass'))
  }
}

function start(script, { cwd = folder, release = 'new' } = {}) {
  const shardctl = `shardctl() { "$NODE" '${join(ROOT, 'dist/ops/shardctl.js')}' "$@"; }`
  const lines = [`cd '${cwd}'`, SCP, shardctl, script.replaceAll('10.0.0.', NET)]
  return new Child('sh').run(['sh', '-ec', lines.join('\n')], {
    PATH: `${join(folder, release)}:${process.env.PATH}`,
    NODE: process.execPath,
    // Keeps today's script from calling a command that 0.3.0 lacks.
    ...(release === 'old' && { SHARDGLASS_ENV_APPLIED: 'yes' }),
    // Makes `shardglass run` stop when this process is gone.
    npm_command: 'test',
  })
}

async function sh(script, { expected = 0, ...options } = {}) {
  const child = start(script, options)
  assert.is(await child.gone(), expected, [script, child.output].join('\n'))
  return child.output
}

function run(number, release) {
  running.set(number, start('exec shardglass run shardglass', { cwd: homeOf(number), release }))
}

async function writeAndRun(command, numbers) {
  await sh(`shardglass ${command} --out prod`, { release: 'old' })
  for (const number of numbers) {
    await sh(`scp -rp prod/10.0.0.${number} 10.0.0.${number}:shardglass`)
    run(number, 'old')
  }
}

async function moreWrites() {
  const wanted = writers.acknowledged + 10
  await until('more writes', () => writers.acknowledged >= wanted, PATIENCE_MS)
}

/** The incarnation of each replica's directory, which changes if the replica is rebuilt. */
function directories() {
  return sh(
    'cat homes/*/shardglass/data/shardmaster/identity.json homes/*/shardglass/data/kv1/identity.json',
  )
}

/** Runs the page's commands on a stopped machine, with folders in place of the system's. */
async function convertUnderSystemd(number) {
  const [home, units] = [join(homeOf(number), 'shardglass'), join(homeOf(number), 'units')]
  cpSync(join(home, 'systemd'), units, { recursive: true })
  const script = UNDER_SYSTEMD.replaceAll(
    '/var/lib/shardglass',
    '"$PWD_BEFORE/shardglass"',
  ).replaceAll('/etc/systemd/system', '"$PWD_BEFORE/units"')
  assert.not.match(script, / \//)
  const standIns = 'PWD_BEFORE=$PWD; systemctl() { echo "$*"; }; chown() { :; }'
  assert.equal((await sh(`${standIns}\n${script}`, { cwd: homeOf(number) })).split('\n'), [
    'stop shardglass-kv1.service shardglass-shardmaster.service',
    'daemon-reload',
    'start shardglass.target',
    '',
  ])
  assert.equal(readdirSync(units).sort(), ['shardglass.service', 'shardglass.target'])
  running.set(number, start(`exec ${commandOf(join(units, 'shardglass.service'))}`, { cwd: home }))
}

step('0.3.0 starts three machines, replaces one and adds one', async () => {
  installBoth()
  base = await freeBase()
  const shape = `--groups 1 --shards 4 --base-port ${base}`
  await writeAndRun(`init --machines 10.0.0.1,10.0.0.2,10.0.0.3 ${shape}`, [1, 2, 3])
  await sh(`${CTL} put greeting hello; ${CTL} drain 10.0.0.3`)
  await running.get(3).kill('SIGTERM')
  rmSync(homeOf(3), { recursive: true })
  await writeAndRun('replace --machine 10.0.0.3 --with 10.0.0.4', [4])
  const read = name => readFileSync(join(folder, 'prod/admin', name), 'utf8').trim()
  const shardmasters = JSON.parse(read('context.json')).shardmasters.split(',')
  const options = { shardmasters, token: read('admin.token'), ca: read('ca.crt') }
  clerk = new Clerk({ ...options, timeoutMs: PATIENCE_MS })
  masters = new ShardmasterClient({ ...options, timeoutMs: PATIENCE_MS })
  await until(
    'machine 4 has taken over',
    async () => {
      const { addresses = {} } = await masters.query()
      return [0, 1].every(gid => addresses[gid]?.[2].includes(`${NET}4:`))
    },
    PATIENCE_MS,
  )
  await writeAndRun('add --machines 10.0.0.5 --extend 1', [5])
  await sh(`${CTL} members add 1 https://10.0.0.5:${base + 101} --wait`)
  writers = new Writers(clerk, 1)
  voters = await directories()
})

step('convert refuses below cluster version 4, and changes nothing', async () => {
  const files = () => sh('find prod -type f | sort | xargs cksum')
  const before = await files()
  const output = await sh('shardglass convert --out prod', { expected: 78 })
  assert.match(output, /the cluster version is 3.* upgrade finish/)
  assert.is(await files(), before)
})

step('the machines are upgraded, and then converted one at a time', async () => {
  for (const number of MACHINES) {
    await sh(`${CTL} drain 10.0.0.${number}`)
    await running.get(number).kill('SIGTERM')
    run(number, 'new')
  }
  await until(
    'all are upgraded',
    async () => (await masters.upgrade()).waitsFor.length === 0,
    PATIENCE_MS,
  )
  const listed = output =>
    [...output.matchAll(/^ {2}prod\/\S+\.(\d) /gm)].map(([, one]) => Number(one))
  assert.equal(listed(await sh(`export SHARDGLASS_TIMEOUT=180\n${CONVERT}`)), MACHINES)
  for (const [index, number] of MACHINES.entries()) {
    await moreWrites()
    await sh(PREPARE.replaceAll('10.0.0.1', `10.0.0.${number}`))
    await running.get(number).kill('SIGTERM')
    if (number === 2) await convertUnderSystemd(number)
    else
      running.set(
        number,
        start(UNDER_RUN.replace('shardglass run', 'exec $&'), { cwd: homeOf(number) }),
      )
    if (index > 0) continue
    await until(
      'its admission',
      async () => (await masters.machines()).machines.length > 0,
      PATIENCE_MS,
    )
    assert.equal(listed(await sh('shardglass convert --out prod')), MACHINES.slice(1))
  }
})

step('every replica runs under an agent, on its old directory', async () => {
  const isReady = ({ last }) =>
    last?.replicas.every(({ observed }) => ['leader', 'follower'].includes(observed?.role)) &&
    last.services.every(({ isRunning }) => isRunning)
  await until(
    'the controller is at rest',
    async () => {
      await moreWrites()
      const { machines, work, history } = await masters.machines()
      const placed = history.filter(({ reason }) => reason.endsWith('runs under an agent'))
      return placed.length === 2 && machines.every(isReady) && work.length === 0
    },
    PATIENCE_MS,
  )
  const { machines, history } = await masters.machines()
  assert.equal(
    machines.map(({ replicas, services }, at) =>
      [
        ...replicas.map(({ gid, replica, order }) => `${gid}/${replica} ${order}`),
        ...(at === 0 ? services : []),
      ].join(),
    ),
    ['0/0 run,1/0 run,archive,dashboard', '0/1 run,1/1 run', '0/2 run,1/2 run', '1/3 run'],
  )
  assert.equal([...new Set(history.map(({ op }) => op))].sort(), ['admit', 'place', 'serve'])
  assert.is(machines.flatMap(({ services }) => services).length, 4)
  assert.is(await directories(), voters)
  assert.match(await sh('shardglass convert --out prod'), 'the conversion is complete')
})

step('no request has failed, and no write is lost', async () => {
  await writers.stop()
  assert.equal([writers.unknown, writers.refused], [0, 0])
  assert.equal(await writers.check(), [])
})

test.run()
