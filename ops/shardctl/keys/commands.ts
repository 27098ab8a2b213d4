// Declares shardctl's commands on keys.

import type { Command } from 'commander'
import { addBackupCommand } from '../backup/command.ts'
import { addImportCommand } from '../import/command.ts'
import { addBackupCheck, addRestoreCommand } from '../restore/command.ts'
import { type Run, type Session, UsageError } from '../session.ts'
import { type AtomicFlags, atomic } from './atomic.ts'
import { deleteKeys, type PrefixFlags } from './delete-prefix.ts'
import { addDuCommand } from './du.ts'
import { exportDirectory } from './export-directory.ts'
import { addKeyHistoryCommand } from './key-history.ts'
import * as keys from './keys.ts'
import { keyspaceOption } from './keyspace-flag.ts'
import * as lists from './lists.ts'
import { lock, lockInfo } from './lock.ts'
import { watch } from './watch.ts'

export function addKeyCommands(program: Command, run: Run): void {
  addSingleKeyCommands(program, run)
  addKeyHistoryCommand(program, run)
  addCoordinationCommands(program, run)
  addListCommands(program, run)
  addDuCommand(program, run)
  addImportCommand(program, run)
  addBackupCheck(addBackupCommand(program, run), run)
  addRestoreCommand(program, run)
}

function addSingleKeyCommands(program: Command, run: Run): void {
  program
    .command('get <key>')
    .description('print the value of a key as raw bytes')
    .option('--stale', 'read from any replica, without a quorum')
    .option('--ttl', 'print the remaining TTL in seconds, or none, in place of the value')
    .option('--wait <time>', 'first wait up to this long for the key to change')
    .option(
      '--known-version <n>',
      'with --wait: the version to wait out; 0: absent; default: the current',
    )
    .addOption(keyspaceOption('stale', 'wait', 'knownVersion'))
    .action(run(keys.get))

  withConditions(
    program.command('put <key> <value>').description('set a key; the value - reads standard input'),
  )
    .option('--ttl <time>', 'expire after this time: seconds, or a duration such as 30min')
    .option('--keep-ttl', 'keep the current expiry; by default a put removes it')
    .addOption(keyspaceOption())
    .action(run(keys.put))

  withConditions(program.command('touch <key> <ttl>'))
    .description('set the TTL of a key, counted from now')
    .action(run(keys.touch))

  withConditions(program.command('add <key> [amount]'))
    .description('add to a counter, 1 by default; prints the sum')
    .option('--ttl <time>', 'expire after this time, unless the counter already has a TTL')
    .action(run(keys.add))

  withConditions(
    program.command('del [key]').description('delete a key, or all that begin with --prefix'),
  )
    .option('--prefix <text>', 'delete all keys with this prefix')
    .option('--yes', 'with --prefix: do not ask for confirmation')
    .option('--fast', 'with --prefix: do not yield to other clients')
    .option('--skip-lost', 'with --prefix: leave out shards whose data was lost')
    .addOption(keyspaceOption('fast', 'skipLost'))
    .action(run((session, key: string | undefined, flags: DeleteFlags) => del(session, key, flags)))

  withConditions(program.command('puthash <key> <value>'))
    .description('set a key to the hash of its value and this one; prints the previous value')
    .action(run(keys.putHash))
}

function addCoordinationCommands(program: Command, run: Run): void {
  program
    .command('atomic <change>')
    .description(
      'run a transaction; JSON, or - for standard input: { "checks": [{ key, version }], "ops": [{ op, key, … }] }',
    )
    .option('--results', 'print the new version, and sum, of each operation')
    .action(run((session, change: string, flags: AtomicFlags) => atomic(session, change, flags)))

  program
    .command('lock <name> <command...>')
    .description('run a command while holding a lock')
    .option('--ttl <time>', 'the lock expires this long after its last renewal', '10')
    .option('--wait <time>', 'give up after this long; 0 tries once; default: no limit')
    .action(
      run((session, name: string, command: string[], flags: { ttl: string; wait?: string }) =>
        lock(session, name, command, flags),
      ),
    )

  program
    .command('lock-info <name>')
    .description('print the holder of a lock and its waiters')
    .action(run((session, name: string) => lockInfo(session, name)))
}

const SNAPSHOT_HELP = 'read all keys at one instant; up to 10,000 keys and 8 MiB'

function addListCommands(program: Command, run: Run): void {
  withRange(program.command('list [prefix]'))
    .description('list keys in byte order, optionally by prefix')
    .option('--reverse', 'list from the highest key down')
    .option('--delimiter <text>', 'list keys that contain this text after the prefix as folders')
    .option('--limit <n>', 'print at most this many keys and folders')
    .option('--count', 'print only the number of keys')
    .option('--snapshot', SNAPSHOT_HELP)
    .addOption(keyspaceOption('reverse', 'delimiter', 'skipLost'))
    .action(
      run((session, prefix: string | undefined, flags: lists.ListFlags) =>
        lists.list(session, prefix, flags),
      ),
    )

  program
    .command('watch [prefix]')
    .description('print the keys with a prefix, and then their changes')
    .option('--key <key>', 'watch this key instead of a prefix')
    .option('--after <cursor>', 'resume an earlier watch; --json prints cursors')
    .option('--no-list', 'print only changes from now on, not the existing keys')
    .addOption(keyspaceOption())
    .action(run((session, prefix: string | undefined, flags) => watch(session, prefix, flags)))

  withRange(program.command('export [prefix]'))
    .description('export keys and values as JSON lines')
    .option('--snapshot', SNAPSHOT_HELP)
    .option('--dir <path>', 'read a stopped or quarantined data directory instead of the cluster')
    .addOption(keyspaceOption('dir', 'skipLost'))
    .action(
      run(
        (session, prefix: string | undefined, flags: lists.RangeFlags & { dir?: string }) =>
          lists.exportKeys(session, prefix, flags),
        (output, prefix, { dir, ...range }) =>
          dir === undefined
            ? null
            : exportDirectory(output, dir, { prefix: prefix ?? '', ...range }),
      ),
    )
}

function withRange(command: Command): Command {
  return command
    .option('--from <key>', 'start of the key range (inclusive)')
    .option('--to <key>', 'end of the key range (exclusive)')
    .option('--skip-lost', 'leave out shards whose data was lost, instead of failing')
}

function withConditions(command: Command): Command {
  return command
    .option('--if-version <n>', 'only if the key has this version')
    .option('--if-absent', 'only if the key does not exist')
    .option('--if-present', 'only if the key exists')
}

type DeleteFlags = keys.ConditionFlags & PrefixFlags & { readonly prefix?: string }

function del(session: Session, key: string | undefined, flags: DeleteFlags): Promise<number> {
  const { prefix, yes = false, fast = false, skipLost = false, keyspace, ...conditions } = flags
  if (key !== undefined && prefix === undefined) return keys.del(session, key, flags)
  if (key !== undefined || prefix === undefined || Object.keys(conditions).length > 0) {
    throw new UsageError('del takes a key, or --prefix alone')
  }
  return deleteKeys(session, prefix, { yes, fast, skipLost, keyspace })
}
