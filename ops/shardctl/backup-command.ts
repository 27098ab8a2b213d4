// `shardctl backup`, as its help shows it.

import type { Command } from 'commander'
import type { BackupFlags } from './backup.ts'
import type { Run } from './session.ts'

const HELP = `
A backup is the state of the whole cluster at one instant. It needs a backup or admin token.

Examples:
  shardctl backup nightly.backup
  shardctl backup - --rate 20MB | restic backup --stdin
  shardctl backup --follow backups --keep 30d`

export function addBackupCommand(program: Command, run: Run): Command {
  return program
    .command('backup [file]')
    .description('back up the cluster to a file, or to standard output with -')
    .option('--rate <bytes>', 'scan at most this much per second, such as 20MB')
    .option('--allow-lost', 'back up shards that a recovery has lost as empty')
    .option(
      '--encrypt-to <key>',
      'encrypt to an age public key, or to those in a file; may be repeated',
      (key, earlier: string[] = []) => [...earlier, key],
    )
    .option('--follow <dir>', 'back up continuously into a folder, until stopped')
    .option('--every <duration>', 'with --follow: time between restore points (default: 5s)')
    .option('--full-every <duration>', 'with --follow: time between full backups (default: 24h)')
    .option('--keep <duration>', 'with --follow: how far back restores can go (default: 7d)')
    .option(
      '--alert-after <duration>',
      'when the next backup is overdue, or never (default: 26h; with --follow: 15min)',
    )
    .addHelpText('after', HELP)
    .action(
      run(async (session, file: string | undefined, flags: BackupFlags) =>
        (await import('./backup.ts')).backup(session, file, flags),
      ),
    )
}
