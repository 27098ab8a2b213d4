// Declares `shardctl restore` and `backup check`. Their code is loaded only when they run.

import { type Command, Option } from 'commander'
import type { CheckFlags } from '../backup/check.ts'
import type { Output, Run } from '../session.ts'
import type { RestoreFlags } from './restore.ts'

export function addRestoreCommand(program: Command, run: Run): void {
  const native = ['prefix', 'shard', 'onlyMissing', 'deleteExtra']
  const others = ['at', ...native, 'keyspace', 'as', 'dryRun', 'fromCluster']
  program
    .command('restore [backup]')
    .description(
      'restore a backup into an empty cluster, or a part into a live one; from a file, folder or s3:// URL, or - for standard input. Needs an admin token. If interrupted, run it again',
    )
    .option('--at <time>', 'the last cut up to this time, such as "14:02 UTC" or "10min ago"')
    .option('--from-cluster <identity>', 'which cluster, if the folder has backups of several')
    .option('--tokens', "restore the backup's tokens although the secret was rotated since")
    .option('--no-tokens', "do not restore the backup's tokens and revocations")
    .option(
      '--prefix <text>',
      'only keys with this prefix, into a live cluster; may be repeated',
      collect,
    )
    .option('--shard <shards>', 'only these shards of a live cluster: 17, or 3,5-7', collect)
    .option('--only-missing', 'with --prefix or --shard: do not overwrite existing keys')
    .option('--delete-extra', 'with --prefix or --shard: delete keys that the backup does not have')
    .addOption(
      new Option('--keyspace <name>', 'only this keyspace, into a live cluster').conflicts(native),
    )
    .option('--as <name>', 'with --keyspace: into a new keyspace of this name')
    .option('--yes', 'with --prefix, --shard or --keyspace: do not ask after the preview')
    .addOption(identityOption())
    .option('--dry-run', 'check and preview; change nothing')
    .option('--rate <size>', 'at most this much data per second, such as 20MB')
    .addOption(
      new Option('--abandon', 'give up an unfinished restore and discard its data').conflicts(
        others,
      ),
    )
    .action(
      run(async (session, path: string | undefined, flags: RestoreFlags) =>
        (await import('./restore.ts')).restore(session, path, flags),
      ),
    )
}

export function addBackupCheck(backup: Command, run: Run): void {
  const check = async (output: Output, path: string, flags: CheckFlags): Promise<number> =>
    (await import('../backup/check.ts')).check(output, path, flags)
  backup
    .command('check <backup>')
    .description(
      'verify a backup without a cluster; a file, folder or s3:// URL, or - for standard input',
    )
    .addOption(identityOption())
    .action(run(check, check))
}

function identityOption(): Option {
  return new Option(
    '--identity <file>',
    'age private keys that open an encrypted backup; may be repeated',
  ).argParser(collect)
}

function collect(value: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, value]
}
