// The measures of `npm run lab -- slow`. Each prints its figures, and says whether its rule held.

import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { callFromNewClerks } from '../../support/cluster/new-clerks.ts'
import { pause } from '../chaos/command.ts'
import { Deployed } from '../compare/deployed.ts'
import { CLIENTS, type ClientName, clerksOf } from './clients.ts'
import { offer } from './open-loop.ts'
import { measureQuota, type QuotaPlan } from './quota.ts'
import { isServed, TALLY_HEADS } from './tally.ts'

export type Plan = QuotaPlan & { readonly rows: readonly ClientName[]; readonly crowd: number }

type Measure = {
  /** The default size of its cluster. */
  readonly groups: number
  /** Its default clients. */
  readonly rows: readonly ClientName[]
  run(plan: Plan): Promise<boolean>
}

export const MEASURES: Readonly<Record<string, Measure>> = {
  quota: { groups: 2, rows: ['etcd', 'clerk', 'python', 'go', 'http'], run: quota },
  crowd: { groups: 10, rows: ['clerk'], run: plan => onDeployment(plan, crowd) },
  rollout: { groups: 10, rows: ['clerk', 'http'], run: plan => onDeployment(plan, rollout) },
}

const LIGHT_LOAD = [{ rate: 20, seconds: Number.POSITIVE_INFINITY }]
/** The load runs for so long before the first restart, and after the last. */
const MARGIN_MS = 3_000

async function quota(plan: Plan): Promise<boolean> {
  const failed: ClientName[] = []
  for (const name of plan.rows) {
    const { tallies, connections, elections, cores } = await measureQuota(name, plan)
    const used = cores.map(share => share.toFixed(2)).join(', ')
    const lines = tallies.map((tally, at) => [`${plan.phases[at].rate}/s`, ...tally.cells()])
    console.log(columns([[name, ...TALLY_HEADS], ...lines]))
    console.log(`${connections} new connections, ${elections} elections; used ${used} of a core`)
    for (const [at, tally] of tallies.entries()) {
      for (const reason of tally.reasons()) console.error(`  phase ${at + 1}: ${reason}`)
    }
    console.log()
    if (!isServed(tallies)) failed.push(name)
  }
  if (failed.length > 0) console.log(`below 99 % in the first or last phase: ${failed.join(', ')}`)
  return failed.every(name => name === 'etcd')
}

async function onDeployment(
  plan: Plan,
  measure: (system: Deployed, plan: Plan) => Promise<boolean>,
): Promise<boolean> {
  const system = await Deployed.start(plan)
  try {
    await system.untilReady()
    return await measure(system, plan)
  } finally {
    await system.stop()
  }
}

async function crowd(system: Deployed, plan: Plan): Promise<boolean> {
  const newClerk = await clerksOf(system, plan.root)
  const electionsBefore = system.elections
  const startedAt = performance.now()
  const failures = await callFromNewClerks(plan.crowd, newClerk)
  const served = `${plan.crowd - failures.length} of ${plan.crowd} new Clerks were served`
  console.log(`${served} ${since(startedAt)}, with ${system.elections - electionsBefore} elections`)
  if (failures.length > 0) console.error(`  the first failure: ${failures[0]}`)
  return failures.length === 0
}

async function rollout(system: Deployed, plan: Plan): Promise<boolean> {
  const options = { ...plan, skipsRefused: true }
  const clients = await Promise.all(plan.rows.map(name => CLIENTS[name](system, options)))
  const end = new AbortController()
  const loads = Promise.all(clients.map(client => offer([client], LIGHT_LOAD, end.signal)))
  try {
    await pause(MARGIN_MS)
    const startedAt = performance.now()
    await system.restartInTurn()
    console.log(`three machines restarted ${since(startedAt)}`)
    await pause(MARGIN_MS)
  } finally {
    end.abort()
    await loads
    await Promise.all(clients.map(client => client.close()))
  }
  const tallies = (await loads).flat()
  const lines = tallies.map((tally, at) => [plan.rows[at], ...tally.cells(), `${tally.failed}`])
  console.log(columns([['', ...TALLY_HEADS, 'failed'], ...lines]))
  for (const reason of tallies.flatMap(tally => tally.reasons())) console.error(`  ${reason}`)
  return tallies.every(({ failed }) => failed === 0)
}

function since(startedAt: number): string {
  return `in ${((performance.now() - startedAt) / 1000).toFixed(1)} s`
}
