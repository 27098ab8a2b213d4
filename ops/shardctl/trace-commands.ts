// The commands of `shardctl trace`, as its help shows them.

import type { Command } from 'commander'
import type { Run } from './session.ts'
import type * as trace from './trace.ts'

/** It knows the shapes of all answers, and whoever asks for a key need not wait for them. */
const loaded = () => import('./trace.ts')

const SINCE = 'from then on: 1h, 30min, 2 days ago, or a time (UTC), such as 10:42'

export function addTraceCommands(program: Command, run: Run): void {
  const group = program.command('trace').description('what happened, from the archive of traces')
  group
    .command('instance <group/slot>')
    .description('one Paxos instance, step by step; group 0 are the shardmasters')
    .action(run(async (session, place: string) => (await loaded()).instance(session, place)))
  group
    .command('handoff [shard]')
    .description("a shard's last move, both sides; the last moves of all without a shard")
    .option('--config <n>', 'the move at this configuration')
    .option('--limit <n>', 'how many of all', '20')
    .action(
      run(async (session, shard: string | undefined, flags: { config?: string; limit: string }) =>
        (await loaded()).handoff(session, shard, flags),
      ),
    )
  interval(group.command('slow').description('the slowest instances, and what took their time'))
    .option('--since <time>', SINCE, '1h')
    .option('--min-ms <n>', 'only those that took so long')
    .action(
      run(async (session, flags: trace.SinceFlags & { minMs?: string }) =>
        (await loaded()).slow(session, flags),
      ),
    )
  group
    .command('request <trace-id>')
    .description('a client request, and the instances that decided it; a traceparent will do')
    .action(run(async (session, id: string) => (await loaded()).request(session, id)))
  interval(group.command('timeline').description('elections, configurations, starts, snapshots'))
    .option('--since <time>', SINCE, '24h')
    .action(
      run(async (session, flags: trace.SinceFlags) => (await loaded()).timeline(session, flags)),
    )
}

function interval(command: Command): Command {
  return command
    .option('--until <time>', 'up to then, told likewise')
    .option('--group <gid>', 'of this group; 0: the shardmasters')
    .option('--limit <n>', 'how many', '20')
}
