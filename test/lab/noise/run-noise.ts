// Runs each noise beside a quiet tenant on the same front, once in its group and once in another.
// Each machine is told that it has 2 GiB. Exits with 1 if the quiet tenant fails a call or loses its
// lease, a process ends, a machine takes more anonymous memory, or `health` does not name the noisy one.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { EXCESS_WINDOW_SECONDS } from '../../../server/http/clients/excess.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { costOf, ticksOf } from '../../support/cluster/process-cost.ts'
import { isRunning, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { until } from '../../support/until.ts'
import { Disk } from '../chaos/disk.ts'
import { memoryOf } from '../compare/program.ts'
import { NOISES } from './noises.ts'

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: Object.keys(NOISES).join() },
    groups: { type: 'string', default: 'same,other' },
    seconds: { type: 'string', default: '10' },
    root: { type: 'string', default: ROOT },
  },
})
const MACHINES = [1, 2, 3]
const MEMORY_BYTES = 2 * 1024 ** 3
const DISK_MEGABYTES = 1_400
/** A noise goes on for up to this long, until `health` has named it. */
const NAMED_MS_MAX = 60_000
const FULL_MS_MAX = 300_000
/** Of one core, for all machines together, under the quiet tenant alone. */
const SETTLED_SHARE = 0.6
const names = values.only.split(',')
const unknown = names.find(name => !Object.hasOwn(NOISES, name))
if (unknown) throw new Error(`no noise is called ${unknown}: ${Object.keys(NOISES).join(', ')}`)

const tenantOf = (name: string): string => `noisy-${NOISES[name].keyspace ?? name}`

/** Resolves once the program has said that it is ready. */
async function startProgram(file: string, ...args: readonly string[]) {
  const child = fork(join(import.meta.dirname, file), args)
  const ended = once(child, 'exit').then(() => Promise.reject(new Error(`${file} has ended`)))
  const reply = async () => (await Promise.race([once(child, 'message'), ended]))[0]
  await reply()
  return { child, ask: () => child.send('report') && reply() }
}

class Run {
  readonly cluster: ServedCluster
  private readonly secrets = new Map<string, string>()
  private readonly shards = new Map<string, number>()

  constructor(cluster: ServedCluster) {
    this.cluster = cluster
  }

  async createTenants(noises: readonly string[]): Promise<void> {
    const { cluster, secrets } = this
    for (const name of ['quiet', ...noises]) {
      const tenant = name === 'quiet' ? name : tenantOf(name)
      if (secrets.has(tenant)) continue
      if (NOISES[name]?.isNative) {
        const { token } = await cluster.shardmasters.tokens.create({ name: tenant, role: 'writer' })
        secrets.set(tenant, token)
        continue
      }
      const settings = ['--max-txn-ops', '1024', '--retention', '10s', '--quota', '8GB']
      const created = await cluster.shardctl('--json', 'keyspace', 'create', tenant, ...settings)
      this.shards.set(tenant, JSON.parse(created).shard)
      secrets.set(tenant, (await cluster.credentials(tenant)).password)
      await NOISES[name]?.load?.(JSON.parse(this.loginOf(tenant)))
    }
  }

  /** A native writer then reaches only the noisy tenants' group. */
  async place(isSame: boolean): Promise<void> {
    const { cluster } = this
    const { shards } = await cluster.shardmasters.query()
    const quiet = this.shards.get('quiet')
    const noisy = [...shards.keys()].filter(shard => isSame || shard !== quiet)
    const away = noisy.filter(shard => shards[shard] !== 1)
    if (away.length > 0) await cluster.shardctl('move', away.join(), '1', '--wait')
    if (!isSame && shards[quiet] !== 2) await cluster.shardctl('move', `${quiet}`, '2', '--wait')
  }

  /** The load of the data and the moves leave work behind, such as compaction. */
  async settle(): Promise<void> {
    const pids = MACHINES.flatMap(number => this.cluster.children(number))
    const ticks = () => pids.reduce((sum, pid) => sum + ticksOf(pid), 0)
    const isSettled = async () => {
      const before = ticks()
      await sleep(3_000)
      return ticks() - before < 300 * SETTLED_SHARE
    }
    await until('the machines have settled', isSettled, FULL_MS_MAX)
  }

  loginOf(tenant: string): string {
    const { cluster } = this
    const secret = this.secrets.get(tenant)
    const api = MACHINES.map(number => cluster.url(number, 'api'))
    const url = cluster.url(1, 'front')
    return JSON.stringify({ url, api, ca: cluster.ca, password: secret, token: secret })
  }

  async measure(name: string, quiet) {
    const { cluster } = this
    const tenant = tenantOf(name)
    // The finding of an earlier noise, or of the load of its data, must not count.
    const isUnnamed = async () => (await this.findingOn(tenant)) === null
    await until('no finding', isUnnamed, 4e3 * EXCESS_WINDOW_SECONDS)
    const machines = MACHINES.map(one => [cluster.agent(one).pid, ...cluster.children(one)])
    const front = machines[0].find(pid => costOf(pid).command.includes('start-front'))
    const peak = { machine: 0, front: 0 }
    const anonymous = pid => (isRunning(pid) ? memoryOf(pid).anonymous : 0)
    const sampler = setInterval(() => {
      const sums = machines.map(pids => pids.reduce((sum, pid) => sum + anonymous(pid), 0))
      peak.machine = Math.max(peak.machine, ...sums)
      peak.front = Math.max(peak.front, anonymous(front))
    }, 100)
    const noise = await startProgram('start-noise.ts', name, this.loginOf(tenant))
    const before = await quiet.ask()
    noise.child.send('go')
    await sleep(1000 * Number(values.seconds))
    const { isFull = () => true } = NOISES[name]
    await until('the whole noise', async () => isFull(await noise.ask()), FULL_MS_MAX)
    const startedAt = performance.now()
    let finding = await this.findingOn(tenant)
    while (finding === null && performance.now() - startedAt < NAMED_MS_MAX)
      finding = await sleep(2_000).then(() => this.findingOn(tenant))
    const { failures, ...figures } = await quiet.ask()
    const outcomes = await noise.ask()
    noise.child.kill('SIGKILL')
    await sleep(1_000)
    const after = await quiet.ask()
    clearInterval(sampler)
    const faults = [
      ...[before.failures, failures, after.failures].flat(),
      ...machines.flat().flatMap(pid => (isRunning(pid) ? [] : `process ${pid} has ended`)),
      ...(peak.machine > MEMORY_BYTES ? ['a machine took over 2 GiB'] : []),
      ...(finding === null ? ['health does not name it'] : []),
      ...(NOISES[name].fillsDisks ? await this.faultsOfDeletion(tenant, outcomes) : []),
    ]
    return { ...figures, peak, finding, outcomes, faults }
  }

  private async findingOn(tenant: string): Promise<string | null> {
    const { out } = await runShardctl([...this.cluster.access, 'health'])
    const texts = String(out).match(new RegExp(`The \\w+ ${tenant} takes[^.]*\\.`, 'g'))
    return texts && [...new Set(texts)].join(' ')
  }

  private async faultsOfDeletion(tenant: string, outcomes: object): Promise<readonly string[]> {
    if (!('disk-full' in outcomes)) return ['the writer was not refused']
    const clerk = this.cluster.clerk({ token: this.secrets.get(tenant) })
    return clerk.deletePrefix('fill/').then(
      () => [],
      error => [`the writer cannot delete: ${error.message}`],
    )
  }
}

/** Returns whether all have passed. */
async function runOnCluster(
  noises: readonly string[],
  groups: readonly string[],
): Promise<boolean> {
  const hasSmallDisks = noises.some(name => NOISES[name].fillsDisks)
  const cluster = await ServedCluster.init({ root: values.root, sharesSession: true })
  const disks = []
  let quiet = null
  let hasPassed = true
  try {
    for (const number of hasSmallDisks ? MACHINES : []) {
      const place = { image: join(cluster.folder, `disk-${number}`), folder: cluster.home(number) }
      disks.push(await Disk.create({ ...place, megabytes: DISK_MEGABYTES }))
    }
    await cluster.startAll()
    await cluster.create({ groups: 2, createFlags: ['--shards', '32'] })
    await cluster.shardctl('balancer', 'off')
    const run = new Run(cluster)
    await run.createTenants(noises)
    for (const group of groups) {
      await run.place(group === 'same')
      quiet ??= await startProgram('start-quiet.ts', run.loginOf('quiet'))
      await run.settle().then(quiet.ask)
      const usual = await sleep(1000 * Number(values.seconds)).then(quiet.ask)
      console.log(`${group} group, no noise: ${latencyText(usual)}`)
      for (const name of noises) {
        const row = await run.measure(name, quiet)
        print(`${group} group, ${name}: ${NOISES[name].what}`, row, usual.p99)
        hasPassed &&= row.faults.length === 0
      }
    }
    if (!hasPassed) console.log(cluster.report())
    return hasPassed
  } finally {
    quiet?.child.kill('SIGKILL')
    await Promise.all(MACHINES.map(number => cluster.kill(number)))
    // The threads of a killed process may still hold its files.
    const unmounts = disk =>
      disk.unmount().then(
        () => true,
        () => false,
      )
    for (const disk of disks) await until('the disk is unmounted', () => unmounts(disk))
    await cluster.stop()
  }
}

function latencyText({ calls, p50, p99 }): string {
  return `${calls} calls, median ${p50?.toFixed(1)} ms, p99 ${p99?.toFixed(1)} ms`
}

function print(title: string, row, usualP99: number): void {
  const { peak, finding, outcomes, faults } = row
  const mib = (bytes: number): number => Math.round(bytes / 2 ** 20)
  const counted = [...Map.groupBy(faults, String)].map(([text, all]) => `${all.length} × ${text}`)
  const lines = [
    `${faults.length === 0 ? 'ok' : 'FAILED'}  ${title}`,
    `quiet: ${latencyText(row)}, ${(row.p99 / usualP99).toFixed(1)} times its usual`,
    `memory: ${mib(peak.machine)} MiB on a machine, ${mib(peak.front)} MiB in the front`,
    `noisy: ${JSON.stringify(outcomes)}`,
    `health: ${finding}`,
  ]
  console.log([...lines, ...counted].join('\n    '))
}

process.env.SHARDGLASS_MEMORY = String(MEMORY_BYTES)
const placements = values.groups.split(',')
// A store's file does not shrink, so disks can be filled only once.
for (const [fillsDisks, noises] of Map.groupBy(names, name => NOISES[name].fillsDisks === true))
  for (const groups of fillsDisks ? placements.map(one => [one]) : [placements])
    if (!(await runOnCluster(noises, groups))) process.exitCode = 1
