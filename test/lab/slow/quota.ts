// One row of the measure `quota`: a new cluster of three machines with TLS, each held to a share of
// a core, under one kind of client.

import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { processTree, ticksOf } from '../../support/cluster/process-cost.ts'
import { Deployed } from '../compare/deployed.ts'
import { etcdElections, startEtcd } from '../compare/peers.ts'
import type { System } from '../compare/system.ts'
import { CLIENTS, type Client, type ClientName, type ClientOptions } from './clients.ts'
import { offer } from './open-loop.ts'
import type { Phase, Tally } from './tally.ts'
import { throttled } from './throttle.ts'

export type QuotaPlan = ClientOptions & {
  readonly quota: number
  readonly groups: number
  readonly clients: number
  /** Offered before the throttle starts, so that code is compiled and connections are open. */
  readonly warmUp: readonly Phase[]
  readonly phases: readonly Phase[]
}

export type QuotaRow = {
  readonly tallies: readonly Tally[]
  readonly connections: number
  readonly elections: number
  /** The share of a core that each machine used. */
  readonly cores: readonly number[]
}

export async function measureQuota(name: ClientName, plan: QuotaPlan): Promise<QuotaRow> {
  const system =
    name === 'etcd' ? await startEtcd(tmpdir(), { hasTls: true }) : await Deployed.start(plan)
  const clients: Client[] = []
  try {
    await system.leaderUrl()
    while (clients.length < plan.clients) clients.push(await CLIENTS[name](system, plan))
    await offer(clients, plan.warmUp)
    return await measureOn(system, clients, plan)
  } finally {
    await Promise.all(clients.map(client => client.close()))
    await system.stop()
  }
}

async function measureOn(
  system: System,
  clients: readonly Client[],
  { quota, phases }: QuotaPlan,
): Promise<QuotaRow> {
  const isOurs = system instanceof Deployed
  const machines = isOurs ? system.machines.map(([agent]) => agent) : system.pids
  const elections = () => (isOurs ? system.elections : etcdElections(system))
  const electionsBefore = await elections()
  const row = await throttled(machines, quota, async () => {
    const connectionsBefore = connectionsOpened()
    const ticksBefore = machines.map(ticksBelow)
    const startedAt = performance.now()
    const tallies = await offer(clients, phases)
    const elapsedTicks = (performance.now() - startedAt) / 10
    const cores = machines.map((pid, at) => (ticksBelow(pid) - ticksBefore[at]) / elapsedTicks)
    return { tallies, cores, connections: connectionsOpened() - connectionsBefore }
  })
  return { ...row, elections: (await elections()) - electionsBefore }
}

function ticksBelow(root: number): number {
  return processTree(root).reduce((sum, pid) => sum + (ticksOf(pid) ?? 0), 0)
}

/** By all processes of this network namespace: `ActiveOpens` of RFC 1213. */
function connectionsOpened(): number {
  const [names, counts] = readFileSync('/proc/net/snmp', 'utf8').match(/^Tcp: .*/gm)
  return Number(counts.split(' ')[names.split(' ').indexOf('ActiveOpens')])
}
