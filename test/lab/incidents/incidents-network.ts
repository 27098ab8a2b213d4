// Incidents of a deployment's links and clocks.

import { portOf } from '../../../server/shardmaster/fleet/ports.ts'
import type { HandoffLine } from '../../../server/telemetry/otlp/archive-responses.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { eventually } from '../chaos/command.ts'
import type { Rule } from '../chaos/network.ts'
import { type Deployment, type DeploymentIncidents, naming, VICTIM } from './deployment.ts'
import type { Fault } from './drill.ts'

const TRACE_WAIT_MS = 60_000
const TOLERANCE_MS = 1_000

export const NETWORK_INCIDENTS: DeploymentIncidents = {
  'followers-cut': {
    summary: "the machines of a group's two followers cannot reach each other",
    condition: 'ShardglassLinkBroken',
    remedy: /firewall|network/i,
    cause: async site => {
      // The harder case: the dashboard runs on m1, and cannot see the other end either.
      const [one, other, leader] = (await site.machinesOf(1)).toSorted()
      await site.moveLeader(1, leader)
      const fault = await drop(site, [one, other], [])
      return { ...fault, check: () => refusedDrains(site, leader, fault.subject) }
    },
  },
  'leaders-cut': {
    summary: "a firewall blocks the ports at which two groups' leaders call each other",
    condition: 'ShardglassLinkBroken',
    remedy: /firewall|network/i,
    cause: async site => {
      const [one] = await site.machinesOf(1)
      const other = (await site.machinesOf(2)).find(number => number !== one)
      await site.moveLeader(2, other)
      // Two hosts share a connection, which may have come through the port of either group.
      const ports = `${portOf(site, 1)}:${portOf(site, 2)}`
      return drop(site, [one, other], ['-p', 'tcp', '--dport', ports])
    },
  },
  'packet-loss': {
    summary: 'one link loses 30 % of its packets',
    condition: 'ShardglassLinkLossy',
    remedy: /network|cable|switch/i,
    cause: async site => {
      const rule = ['-m', 'statistic', '--mode', 'random', '--probability', '0.3']
      return drop(site, await site.machinesOf(1), rule)
    },
  },
  'mtu-black-hole': {
    summary: 'one link passes small packets and drops large ones',
    condition: 'ShardglassLinkBroken',
    remedy: /MTU/,
    // The dashboard, on m1, must reach both ends (docs/on-call/network.md).
    cause: site => drop(site, [2, 3], ['-m', 'length', '--length', '1400:65535']),
  },
  'clock-ahead': {
    summary: "one machine's clock jumps 10 minutes ahead",
    condition: 'ShardglassClockOffset',
    remedy: /NTP|chrony|time/,
    needs: ['faketime'],
    layout: { hasFakeClock: true },
    cause: async site => {
      site.setClockAhead(600)
      const subject = /\bm3\b.*10 min.* ahead/
      return { subject, check: () => tracedMove(site), repair: () => site.setClockAhead(0) }
    },
  },
}

/** Drops the matching packets between two machines, in both directions. */
async function drop(
  site: Deployment,
  [one, other]: readonly number[],
  match: Rule,
): Promise<Fault> {
  const { network } = site
  const rulesAt = (receiver: number, sender: number): [string, Rule[]] => [
    site.host(receiver),
    [['-s', network.address(site.host(sender)), ...match, '-j', 'DROP']],
  ]
  await network.apply(new Map([rulesAt(one, other), rulesAt(other, one)]))
  return { subject: naming(one, other), repair: () => network.heal() }
}

async function refusedDrains(site: Deployment, number: number, link: RegExp): Promise<string> {
  const outputs = []
  for (const words of [['drain'], ['machine', 'drain']]) {
    const args = [...words, site.host(number)]
    const { code, out, err } = await runShardctl(args, site.shardctlEnv)
    const output = `shardctl ${args.join(' ')} exits with ${code}: ${out}${err}`
    if (code === 0) await site.shardctl(...args, '--undo')
    if (code !== 1 || !link.test(output)) throw new Error(output)
    outputs.push(output)
  }
  return outputs.join('')
}

/** Moves a shard between leaders whose clocks differ. Its trace must not include the difference. */
async function tracedMove(site: Deployment): Promise<string> {
  await site.moveLeader(1, 1)
  await site.moveLeader(2, VICTIM)
  const shard = `${(await site.shardmasters.query()).shards.indexOf(1)}`
  const startedAt = Date.now()
  await site.shardctl('move', shard, '2', '--wait')
  let move: HandoffLine | undefined
  const isTraced = async (): Promise<boolean> => {
    const query = `/v1/handoffs?shard=${shard}&limit=1`
    move = JSON.parse((await site.request(site.url(1, 'archive'), query)).body).handoffs[0]
    return move?.to === 2 && move.giver !== null && move.taker !== null
  }
  if (!(await eventually(isTraced, TRACE_WAIT_MS, 1_000))) throw new Error('the move has no trace')
  const text = await site.shardctl('trace', 'handoff', shard)
  const [from, to] = [move.startMicros / 1000, (move.startMicros + move.durationMicros) / 1000]
  if (from < startedAt - TOLERANCE_MS || to > Date.now() + TOLERANCE_MS) throw new Error(text)
  return text
}
