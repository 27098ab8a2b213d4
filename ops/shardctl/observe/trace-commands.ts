// Declares the commands of `shardctl trace` and `shardctl report`.

import type { Command } from 'commander'
import type { Run } from '../session.ts'
import type { ReportFlags } from './report.ts'
import type * as trace from './trace.ts'
import type { ExportFlags } from './trace-export.ts'

/** Imports the implementation on demand, so that other commands start without its schemas. */
const loaded = () => import('./trace.ts')

const SINCE = 'start time: 1h, 30min, 2 days ago, or a time (UTC), such as 10:42'
const UNTIL = 'end time, in the same format as --since'
const GROUP = 'only this group; 0: the shardmasters'

export function addTraceCommands(program: Command, run: Run): void {
  const group = program
    .command('trace')
    .description('replay Paxos instances, handoffs and requests')
  group
    .command('instance <group/slot>')
    .description('show one Paxos instance, step by step; group 0 is the shardmasters')
    .action(run(async (session, place: string) => (await loaded()).instance(session, place)))
  group
    .command('handoff [shard]')
    .description("list recent handoffs, or show a shard's last one")
    .option('--config <n>', 'the move at this configuration')
    .option('--limit <n>', 'maximum number of handoffs to list', '20')
    .action(
      run(async (session, shard: string | undefined, flags: { config?: string; limit: string }) =>
        (await loaded()).handoff(session, shard, flags),
      ),
    )
  interval(group.command('slow').description('list the slowest instances, and why they were slow'))
    .option('--since <time>', SINCE, '1h')
    .option('--min-ms <n>', 'minimum duration')
    .action(
      run(async (session, flags: trace.SinceFlags & { minMs?: string }) =>
        (await loaded()).slow(session, flags),
      ),
    )
  group
    .command('request <trace-id>')
    .description('show a request and the instances that decided it; by trace id or traceparent')
    .action(run(async (session, id: string) => (await loaded()).request(session, id)))
  interval(
    group
      .command('timeline')
      .description(
        "list the cluster's events; elections, configurations, starts, snapshots and the controller's steps",
      ),
  )
    .option('--since <time>', SINCE, '24h')
    .action(
      run(async (session, flags: trace.SinceFlags) => (await loaded()).timeline(session, flags)),
    )
  addArchiveCommands(group, run)
  addReportCommand(program, run)
}

function addArchiveCommands(group: Command, run: Run): void {
  group
    .command('status')
    .description('show how far back each class of spans reaches')
    .action(run(async session => (await loaded()).status(session)))
  group
    .command('export <file>')
    .description('write the spans of an interval to a SQLite file')
    .option('--since <time>', SINCE, '1h')
    .option('--until <time>', UNTIL)
    .option('--group <gid>', GROUP)
    .option('--name <span>', 'only spans of this name, such as paxos.election')
    .option('--force', 'replace the file if it exists')
    .action(
      run(async (session, file: string, flags: ExportFlags) =>
        (await import('./trace-export.ts')).exportTraces(session, file, flags),
      ),
    )
}

function addReportCommand(program: Command, run: Run): void {
  program
    .command('report [file]')
    .description(
      'bundle status, findings, metrics and traces in a .tar.gz; no keys, values or tokens',
    )
    .option('--since <time>', `traces' ${SINCE}`, '7d')
    .option('--until <time>', UNTIL)
    .option('--spans <n>', 'most spans of each retention class, the latest first', '20000')
    .option('--force', 'replace the file if it exists')
    .action(
      run(async (session, file: string | undefined, flags: ReportFlags) =>
        (await import('./report.ts')).report(session, file, flags),
      ),
    )
}

function interval(command: Command): Command {
  return command
    .option('--until <time>', UNTIL)
    .option('--group <gid>', GROUP)
    .option('--limit <n>', 'maximum number of results', '20')
}
