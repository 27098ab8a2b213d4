// The `tenants` row: the CPU and memory of a deployment with fronts when it is idle, after a load,
// and with ten and fifty light tenants, beside an etcd cluster for each tenant. Memory leaves out
// mapped files. All of the CPU time counts, also that of idling.

import { pause } from '../chaos/command.ts'
import type { Bench } from './bench.ts'
import type { Deployed } from './deployed.ts'
import { type Drive, drive } from './drive.ts'
import { startEtcd } from './peers.ts'
import { cpuMicros, memoryOf } from './program.ts'
import type { System } from './system.ts'
import { type Line, ratioLine, short } from './table.ts'
import { FIRST_OF_DEPLOYMENT } from './warm-up.ts'

const FEW = 10
const MANY = 50
const PUTS: Drive = { target: 'etcd', op: 'put', clients: 64, nodes: 3, isGo: true }
const LIGHT_PUTS: Drive = { ...PUTS, clients: 2, rate: 10 }
const IDLE_MAX = { corePercent: 6, megabytes: 500 }
/** Below this share of the rate, the CPU would be that of fewer requests. */
const RATE_SHARE_MIN = 0.95
/** In units of `seconds`, whose default of 3 makes the rest after a load two minutes. */
const MEASURED_TURNS = 10
const REST_TURNS = 40

type Terms = { readonly seconds: number; readonly warmup: number }
type Figure = 'corePercent' | 'megabytes'
/** `isBehind`: a tenant's puts failed or were late, so the figures are those of less work. */
type Cost = Readonly<Record<Figure, number>> & { readonly isBehind?: boolean }

/** `warmup`: the seconds of each full load. */
export async function measureTenants(bench: Bench, terms: Terms): Promise<readonly Line[]> {
  await bench.have([])
  await bench.have(['keyspace'])
  const deployed = bench.system('keyspace') as Deployed
  const resting = await atRest(deployed, terms)
  const keyspaces: System[] = []
  const oursWith = async (count: number): Promise<Cost> => {
    while (keyspaces.length < count) keyspaces.push(await deployed.tenant(`t${keyspaces.length}`))
    return lightCost(keyspaces, terms)
  }
  const few = await oursWith(FEW)
  const many = await oursWith(MANY)
  await bench.have([])
  return [...resting, ...tenantLines({ few, many, theirs: await etcdCost(bench.folder, terms) })]
}

async function atRest(deployed: Deployed, { seconds, warmup }: Terms): Promise<readonly Line[]> {
  await pause(FIRST_OF_DEPLOYMENT * warmup * 1000)
  const idle = await costOf([deployed], () => pause(MEASURED_TURNS * seconds * 1000))
  await load([deployed], { ...PUTS, keys: 20_000 }, 2 * warmup)
  await pause(REST_TURNS * seconds * 1000)
  const after = megabytesOf(deployed.pids)
  const common = { row: 'tenants-idle', clients: 0 }
  const bounded = (work: string, figure: Figure): Line => ({
    ...common,
    work,
    ours: costText(idle[figure], figure),
    theirs: '',
    ratio: null,
    wanted: `≤ ${costText(IDLE_MAX[figure], figure)}`,
    isMet: idle[figure] <= IDLE_MAX[figure],
  })
  return [
    bounded('CPU at idle, with fronts', 'corePercent'),
    bounded('memory at idle, with fronts', 'megabytes'),
    {
      ...common,
      work: `memory ${REST_TURNS * seconds} s after a load, against idle`,
      ours: costText(after, 'megabytes'),
      theirs: costText(idle.megabytes, 'megabytes'),
      ...ratioLine(after / idle.megabytes, { most: 1.33 }),
    },
  ]
}

/** `theirs`: of FEW clusters. It is scaled up for MANY, which this machine could not run. */
function tenantLines({ few, many, theirs }: Record<'few' | 'many' | 'theirs', Cost>): Line[] {
  const line = (count: number, ours: Cost, figure: Figure, most: number): Line => {
    const scaled = (theirs[figure] * count) / FEW
    return {
      row: `tenants-${count}`,
      work: `${figure === 'megabytes' ? 'memory' : 'CPU'} at ${LIGHT_PUTS.rate} puts a second each`,
      clients: count,
      ours: costText(ours[figure], figure),
      theirs: costText(scaled, figure),
      ...ratioLine(ours[figure] / scaled, { most }),
      ...((ours.isBehind || theirs.isBehind) && { isMet: false, note: 'the rate was not kept' }),
    }
  }
  return [
    line(FEW, few, 'corePercent', 0.6),
    line(FEW, few, 'megabytes', 0.8),
    line(MANY, many, 'corePercent', 0.3),
    line(MANY, many, 'megabytes', 0.25),
  ]
}

async function etcdCost(folder: string, terms: Terms): Promise<Cost> {
  const clusters: System[] = []
  try {
    while (clusters.length < FEW) clusters.push(await startEtcd(folder, { hasTls: true }))
    return await lightCost(clusters, terms)
  } finally {
    await Promise.all(clusters.map(cluster => cluster.stop()))
  }
}

/** After a full load, and as long a light one as is then measured. */
async function lightCost(tenants: readonly System[], { seconds, warmup }: Terms): Promise<Cost> {
  await load(tenants, { ...PUTS, clients: Math.ceil(PUTS.clients / tenants.length) }, warmup)
  const measuredMs = MEASURED_TURNS * seconds * 1000
  const measured = pause(measuredMs).then(() => costOf(tenants, () => pause(measuredMs)))
  const light = load(tenants, LIGHT_PUTS, (2 * measuredMs) / 1000)
  const [cost, hasKeptRate] = await Promise.all([measured, light])
  return { ...cost, isBehind: !hasKeptRate }
}

/** Each tenant has a client process of its own. Returns whether all kept their rate. */
async function load(tenants: readonly System[], puts: Drive, seconds: number): Promise<boolean> {
  const { rate = 0 } = puts
  const one = async (tenant: System, at: number): Promise<boolean> => {
    // Tenants that put at the same moments would share batches, which real ones do not.
    if (rate > 0) await pause((1000 / rate) * (at / tenants.length))
    const { perSecond, failed } = await drive(tenant, puts, { seconds, generator: 'load' })
    return failed === 0 && perSecond >= RATE_SHARE_MIN * rate
  }
  return (await Promise.all(tenants.map(one))).every(Boolean)
}

async function costOf(systems: readonly System[], wait: () => Promise<unknown>): Promise<Cost> {
  const pids = [...new Set(systems.flatMap(system => system.pids))]
  const before = cpuMicros(pids)
  const startedAt = performance.now()
  await wait()
  const usedMs = (cpuMicros(pids) - before) / 1000
  const corePercent = (100 * usedMs) / (performance.now() - startedAt)
  return { corePercent, megabytes: megabytesOf(pids) }
}

function megabytesOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + memoryOf(pid).anonymous, 0) / 1e6
}

function costText(value: number, figure: Figure): string {
  return figure === 'megabytes' ? `${Math.round(value)} MB` : `${short(value)} % of a core`
}
