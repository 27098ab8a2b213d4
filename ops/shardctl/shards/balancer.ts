// `shardctl balancer`: turns automatic balancing and defragmentation on or off, and shows its work.

import type { Command } from 'commander'
import { escaped } from '../../../server/process/log.ts'
import { HOLD_MS_MAX } from '../../../server/shardmaster/balancer/settings.ts'
import { FLEET_HISTORY_MAX } from '../../../server/shardmaster/fleet/limits.ts'
import { type BalancerReport, balancerOf } from '../../cluster-state/balancer.ts'
import { conflict, showResult } from '../machines/fleet.ts'
import { historyLines, periodIn } from '../machines/repair.ts'
import { CODE, type Run, type Session, show, wholeNumber } from '../session.ts'

export function addBalancerCommands(program: Command, run: Run): void {
  const balancer = program
    .command('balancer')
    .description('let the cluster balance shards and return free space by itself')
  balancer
    .command('status')
    .description('show what it does or why it rests, and its recent steps')
    .option('--limit <n>', 'maximum number of steps', '20')
    .action(run(status))
  balancer
    .command('on')
    .description('move shards by size and load, and defragment stores; one step at a time')
    .option('--hold <duration>', 'how long a shard stays after a move by hand; at first 1h')
    .action(run((session, { hold }: { readonly hold?: string }) => turn(session, true, hold)))
  balancer
    .command('off')
    .description('take no further step; one that has begun still ends')
    .action(run(session => turn(session, false)))
}

async function turn(session: Session, isOn: boolean, hold?: string): Promise<number> {
  const holdMs = hold === undefined ? null : periodIn(hold, '--hold', 0, HOLD_MS_MAX)
  showResult(session, await session.shardmasters.changeMachines({ op: 'balancer', isOn, holdMs }))
  return CODE.ok
}

async function status(session: Session, flags: { readonly limit: string }): Promise<number> {
  const view = await read(session, wholeNumber(flags.limit, '--limit'))
  const headline = view.isOn
    ? `the balancer is on, and ${view.state}`
    : 'the balancer is off: shardctl balancer on starts it'
  show(session, view, [headline, escaped(view.reason), ...historyLines(view.history)].join('\n'))
  return CODE.ok
}

async function read(session: Session, limit: number): Promise<BalancerReport> {
  const fleet = await session.shardmasters.machines(limit === 0 ? 0 : FLEET_HISTORY_MAX)
  const balancer = balancerOf(fleet, limit)
  if (balancer === null) throw conflict('the shardmasters report no balancer')
  return balancer
}
