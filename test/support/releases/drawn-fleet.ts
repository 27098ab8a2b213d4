// The commands of the registry of machines, drawn by a seed. They go straight into the shardmasters'
// log, so a few machines with fewer names are admitted, retired and admitted again in any order.

import { encodeCommand } from '../../../server/shardmaster/command.ts'
import type { FleetCommand } from '../../../server/shardmaster/fleet/command.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { FleetAction, Step } from '../../../server/shardmaster/fleet/step.ts'
import type { Random } from '../random.ts'
import type { TwinCluster } from './twin-cluster.ts'

const IDS = Array.from({ length: 8 }, (_, at) => String(at).repeat(16))
const NAMES = ['m1', 'm2', 'm3', 'm4']
const BASE_PORT = 4100

export function drawFleetCommand(cluster: TwinCluster, random: Random): void {
  const stored = (key: string) => {
    const bytes = cluster.masters.stored(key)
    return bytes === undefined ? null : JSON.parse(Buffer.from(bytes).toString())
  }
  const [id, name] = [random.pick(IDS), random.pick(NAMES)]
  const gid = random.between(98, 101)
  const record = stored(`mr${id}`)
  const others = IDS.filter(() => random.chance(0.3))
  const firstStart = { replicas: [], services: ['archive'], replaces: random.pick(NAMES) }
  const entry = { machine: id, gid, since: 0, ...random.pick([{}, ...(record?.replicas ?? [])]) }
  const servers = [urlAt({ host: record?.host ?? name, basePort: BASE_PORT }, Math.min(gid, 99))]
  const { shards } = cluster.config
  const stepsOfVersion5 = (): readonly Step[] => [
    { op: 'serve', service: 'archive', machine: id, keeps: others },
    {
      op: 'move',
      moves: [{ shard: random.between(0, shards.length - 1), gid: random.pick(shards) }],
      isForLoad: true,
    },
    { op: 'defrag', gid: random.pick(shards), replica: 0 },
  ]
  const actionsOfVersion5 = (): readonly FleetAction[] => [
    { op: 'balancer', isOn: random.chance(0.8), holdMs: random.pick([null, 60_000]) },
    { op: 'admit', name },
  ]
  const step = random.pick<Step>([
    ...stepsOfVersion5(),
    { op: 'retire', machine: id },
    { op: 'serve', service: 'dashboard', machine: id },
    { op: 'found', gid, seats: [id] },
    { op: random.pick(['join', 'place']), gid, servers, seats: [id] },
    {
      op: random.pick(['stop', 'delete', 'forget']),
      machine: id,
      gid: entry.gid,
      since: entry.since,
    },
  ])
  const action = random.pick<FleetAction>([
    ...actionsOfVersion5(),
    { op: random.pick(['pause', 'resume']) },
    { op: 'repairAfter', ms: 60_000 },
    { op: 'drain', name, forMs: 60_000 },
    { op: random.pick(['decommission', 'recommission', 'readmit']), name },
    { op: 'addGroup', gid, size: 1 },
  ])
  const machine = { id, name, host: name, basePort: BASE_PORT, zone: '', isFilled: true }
  const command = random.pick<FleetCommand>([
    { op: 'admit', machine: { ...machine, firstStart: null }, silent: others },
    { op: 'admit', machine: { ...machine, firstStart }, silent: others },
    { op: 'merge', id, record, retired: others.slice(0, 1), firstStart: null },
    {
      ...{ op: 'steps', revision: stored('ms')?.revision ?? 0, config: cluster.config.num },
      ...{ steps: [{ step, purpose: 'repair', reason: 'drawn' }], isSettled: true },
    },
    {
      ...{ op: 'act', action, actor: 'operator', machines: [id], reason: 'drawn' },
      result: { effects: [], warnings: [], gid: null },
    },
  ])
  cluster.masters.log(encodeCommand({ type: 'fleet', command }))
  cluster.settle()
}
