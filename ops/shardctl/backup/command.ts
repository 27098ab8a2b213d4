// Declares `shardctl backup` and its job subcommands: arguments, flags and help.

import { type Command, Option } from 'commander'
import { reserveOutput, streamAt } from '../../../server/process/standard-output.ts'
import { type Output, type Run, UsageError } from '../session.ts'
import type { BackupFlags } from './backup.ts'
import type { JobFlags } from './report.ts'

type DirectoryFlags = BackupFlags & { readonly dir?: string }

export function addBackupCommand(program: Command, run: Run): Command {
  const backup = program
    .command('backup [file]')
    .description(
      'back up the whole cluster as of one instant; to a file, s3://BUCKET/FILE, or - for standard output. Needs a backup or admin token',
    )
    .option('--rate <bytes>', 'scan at most this much per second, such as 20MB')
    .option('--allow-lost', 'back up shards that a recovery has lost as empty')
    .option(
      '--encrypt-to <key>',
      'encrypt to an age public key, or to those in a file; may be repeated (default: the keys of the last backup there)',
      (key, earlier: string[] = []) => [...earlier, key],
    )
    .option('--no-encrypt', 'write a plain backup where the last one is encrypted')
    .option(
      '--follow <dir>',
      'back up continuously into a folder or s3://BUCKET/FOLDER, until stopped',
    )
    .option('--every <duration>', 'with --follow: time between restore points (default: 5s)')
    .option('--full-every <duration>', 'with --follow: time between full backups (default: 24h)')
    .option(
      '--keep <duration>',
      'with --follow: how far back restores can go, or forever (default: as before in that folder, or 7d)',
    )
    .option('--no-record', 'do not tell the cluster; run backup record after the upload')
    .addOption(
      new Option(
        '--dir <path>',
        'back up a stopped or quarantined data directory instead; needs no cluster',
      ).conflicts(['follow', 'rate', 'allowLost', 'job', 'alertAfter']),
    )
    .action(
      run(async (session, file: string | undefined, flags: DirectoryFlags) => {
        const target = file && targetOf(file)
        return (await import('./backup.ts')).backup(session, target, flags)
      }, withoutCluster),
    )
  addScheduleCommand(backup, run)
  addJobCommands(withJob(backup), run)
  return backup
}

function withoutCluster(
  output: Output,
  file: string | undefined,
  { dir, ...flags }: DirectoryFlags,
): Promise<number> | null {
  if (dir === undefined) return null
  const target = file && targetOf(file)
  return import('./directory.ts').then(({ backupDirectory }) =>
    backupDirectory(output, target, { ...flags, dir }),
  )
}

/** Like `record`, it reads the options of `backup`. */
function addScheduleCommand(backup: Command, run: Run): void {
  backup
    .command('schedule [target]')
    .description(
      "let the cluster back itself up continuously to s3://BUCKET/FOLDER, with its machines' AWS_* variables; or pause, resume or remove that. Without an argument, show it. Settings that are not given stay",
    )
    .option('--keep <duration>', 'how far back restores can go, or forever (default: 7d)')
    .option('--encrypt-to <key>', 'encrypt to an age public key, or to those in a file')
    .option('--no-encrypt', 'end the encryption')
    .option('--every <duration>', 'time between restore points (default: 5s)')
    .option('--full-every <duration>', 'time between full backups (default: 24h)')
    .option('--rate <bytes>', 'scan at most this much per second, such as 20MB')
    .option('--alert-after <duration>', 'when the next cut is overdue, or never (default: 15min)')
    .option('--yes', 'allow a shorter --keep, which deletes older backups')
    .action(
      run(async (session, target: string | undefined, { yes }: { yes?: true }) =>
        (await import('./schedule.ts')).schedule(session, target, {
          ...backup.opts<BackupFlags>(),
          yes,
        }),
      ),
    )
}

function addJobCommands(backup: Command, run: Run): void {
  const jobs = () => import('./jobs.ts')
  // `record` reads the options of `backup`: commander gives a flag to the parent if both have it.
  withJob(backup.command('record'))
    .description('report that a backup made with --no-record is stored')
    .action(run(async session => (await jobs()).record(session, backup.opts<JobFlags>())))
  backup
    .command('jobs')
    .description("list each job's last backup, size, restore points and deadline")
    .action(run(async session => (await jobs()).list(session)))
  backup
    .command('retire <job>')
    .description('stop expecting backups of a job')
    .action(run(async (session, job: string) => (await jobs()).retire(session, job)))
}

function withJob(command: Command): Command {
  return command
    .option('--job <name>', 'each job has its own deadline (default: follow, scheduled or manual)')
    .option(
      '--alert-after <duration>',
      "when the job's next backup is overdue, or never (default: 26h; with --follow: 15min)",
    )
}

/** Returns `-` if the file is standard output under any name, such as /dev/stdout. */
function targetOf(file: string): string {
  const stream = file === '-' ? 'stdout' : streamAt(file)
  if (stream === null) return file
  if (stream === 'stderr') throw new UsageError(`${file} is standard error, where messages go`)
  reserveOutput()
  return '-'
}
