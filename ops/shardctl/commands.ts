// The tree of shardctl's commands and flags. Its help, its shell completion and the reference in
// the docs are all made from it.

import { Command, Option } from 'commander'
import { SHARDS_MAX } from '../../server/base/limits.ts'
import { type Call, invocation } from '../../server/process/invocation.ts'
import { versionText } from '../../server/process/version.ts'
import type { Change } from '../../server/shardmaster/operation.ts'
import { shardsIn } from '../cluster-state/shard-list.ts'
import { completeHelp, HELP_STYLE } from './help.ts'
import { addKeyCommands } from './keys/commands.ts'
import { addKeyspaceCommands } from './keyspaces/commands.ts'
import { addMachineCommands } from './machines/commands.ts'
import { addMaintenanceCommands } from './maintenance/commands.ts'
import { addDefragCommand } from './maintenance/defrag.ts'
import { addLimitCommands } from './maintenance/limit-commands.ts'
import { addTokenCommands } from './maintenance/token-commands.ts'
import * as upgrades from './maintenance/upgrade.ts'
import * as memberships from './members/members.ts'
import { changeScheme } from './members/scheme.ts'
import { addAuditCommands } from './observe/audit-commands.ts'
import { addClientsCommand } from './observe/clients.ts'
import { addTopCommand } from './observe/top.ts'
import { addTraceCommands } from './observe/trace-commands.ts'
import { addRecoveryCommands } from './recovery/recover.ts'
import { type Run, UsageError, wholeNumber } from './session.ts'
import { addBalancerCommands } from './shards/balancer.ts'
import { type CancelFlags, cancel, cancelOf } from './shards/cancel.ts'
import * as configs from './shards/config.ts'

const HELP_COLUMNS = 80

const PIN_BALANCE = 'pin the moved shards, and those that need a group of their own'

/**
 * Builds the command tree. `run` wraps a command's implementation as a commander action, and
 * `onUsageError` receives commander's error messages.
 */
export function declareCommands(run: Run): Command {
  const program = new Command('shardctl')
    .description('command-line client for a Shardglass cluster')
    .version(versionText)
    .addOption(flag('--shardmasters <urls>', 'comma-separated base URLs of the shardmasters'))
    .addOption(flag('--endpoints <urls>', 'comma-separated base URLs of any nodes'))
    .addOption(flag('--archive <url>', 'base URL of the trace archive, for trace'))
    .addOption(flag('--token <token>', 'bearer token'))
    .addOption(flag('--token-file <path>', 'file with the bearer token'))
    .addOption(flag('--tls-ca <path>', 'CAs to trust for https:// URLs (PEM)'))
    .option('--allow-http', 'use learnt http:// addresses, though given https://')
    .addOption(flag('--context <dir>', 'take addresses, token and CA from an admin folder'))
    .addOption(
      new Option('--traceparent <value>', 'W3C trace context to send with requests').env(
        'TRACEPARENT',
      ),
    )
    .addOption(flag('--timeout <seconds>', 'request timeout').default('10'))
    .option('--json', 'print results and errors as JSON')
    .configureHelp(HELP_STYLE)
    .configureOutput({
      outputError: () => undefined, // main.ts reports the error that follows
      writeOut: text => invocation().stdout.write(text),
      writeErr: text => invocation().stderr.write(text),
      getOutHelpWidth: () => helpWidth(invocation().stdout),
      getErrHelpWidth: () => helpWidth(invocation().stderr),
    })
    .hook('preAction', readVariables)
    .exitOverride()

  addKeyCommands(program, run)

  withChange(
    program
      .command('join <gid> <urls...>')
      .description('add a group that runs at these URLs, and move shards to it'),
  ).action(
    run((session, gid: string, urls: string[], flags: configs.ChangeFlags) =>
      configs.change(session, join(gid, urls), flags),
    ),
  )

  withChange(
    program.command('leave <gid>').description('remove a group and move its shards away'),
  ).action(
    run((session, gid: string, flags: configs.ChangeFlags) =>
      configs.change(session, leave(gid), flags),
    ),
  )

  withPin(
    withChange(
      program
        .command('move <shards> <gid>')
        .description('move shards to a group; one configuration moves all of them'),
    ),
  ).action(
    run((session, shards: string, gid: string, flags: configs.ChangeFlags & PinFlags) =>
      configs.change(session, move(shards, gid, flags), flags),
    ),
  )

  withWeight(
    withChange(program.command('balance').description('balance the groups with the fewest moves')),
  )
    .option('--pin', PIN_BALANCE)
    .action(run((session, flags: configs.BalanceFlags) => configs.balance(session, flags)))

  withDestination(withChange(program.command('cancel [shards]')))
    .description('cancel moves that are not handed over yet; the shards stay at their source')
    .option('--yes', 'do not ask for confirmation of --force')
    .action(
      run((session, shards: string | undefined, flags: CancelFlags) =>
        cancel(session, shards, flags),
      ),
    )

  const plan = program.command('plan').description('preview a change without applying it')
  plan
    .command('join <gid> <urls...>')
    .action(run((session, gid: string, urls: string[]) => configs.plan(session, join(gid, urls))))
  plan
    .command('leave <gid>')
    .action(run((session, gid: string) => configs.plan(session, leave(gid))))
  withPin(plan.command('move <shards> <gid>')).action(
    run((session, shards: string, gid: string, flags: PinFlags) =>
      configs.plan(session, move(shards, gid, flags)),
    ),
  )
  withDestination(plan.command('cancel [shards]')).action(
    run((session, shards: string | undefined, flags: CancelFlags) =>
      configs.plan(session, cancelOf(shards, flags)),
    ),
  )
  withWeight(plan.command('balance'))
    .option('--pin', PIN_BALANCE)
    .action(run((session, flags: configs.BalanceFlags) => configs.planBalance(session, flags)))

  program
    .command('config [num]')
    .description('show a configuration, by default the latest')
    .action(run((session, num: string | undefined) => configs.config(session, num)))

  program
    .command('history')
    .description('list the latest configurations; key-history lists the writes to a key')
    .option('--limit <n>', 'maximum number of results', '20')
    .action(run((session, flags: { limit: string }) => configs.history(session, flags)))

  program
    .command('status')
    .description("show each replica's role, leader, slots and shards")
    .action(run(session => configs.status(session)))

  program
    .command('upgrade')
    .description('show the cluster version and the next step of an upgrade')
    .action(run(session => upgrades.upgrade(session)))
    .command('finish')
    .description('raise the cluster version now; rollback is impossible afterwards')
    .option('--without <replicas...>', 'do not wait for these lost replicas')
    .option('--wait-seconds <n>', 'how long to wait for all groups to upgrade', '300')
    .action(run((session, flags: upgrades.FinishFlags) => upgrades.finish(session, flags)))

  const members = program
    .command('members')
    .description("list or change the replicas of the groups; shows each group's fault tolerance")
    .action(run(session => memberships.members(session)))
  members
    .command('scheme <scheme>')
    .description('change every address to https, or back to http')
    .action(run((session, scheme: string) => changeScheme(session, scheme)))
  withMembers(
    members
      .command('add <gid> <url>')
      .description(
        'add a replica; group 0 is the shardmasters. Without agents, start it with --join',
      ),
  ).action(
    run((session, gid: string, url: string, flags: memberships.MemberFlags) =>
      memberships.add(session, gid, url, flags),
    ),
  )
  withMembers(members.command('remove <replica>').description('remove a replica')).action(
    run((session, replica: string, flags: memberships.MemberFlags) =>
      memberships.remove(session, replica, flags),
    ),
  )
  withMembers(
    members
      .command('replace <replica> <url>')
      .description('replace a replica with a new one; without agents, start it with --join'),
  ).action(
    run((session, replica: string, url: string, flags: memberships.MemberFlags) =>
      memberships.replace(session, replica, url, flags),
    ),
  )
  withMembers(
    members.command('address <replica> <url>').description('change the address of a replica'),
  ).action(
    run((session, replica: string, url: string, flags: memberships.MemberFlags) =>
      memberships.address(session, replica, url, flags),
    ),
  )

  addMachineCommands(program, run)
  addRecoveryCommands(program, run)

  addTopCommand(program, run)
  addClientsCommand(program, run)
  addMaintenanceCommands(program, run)
  addTokenCommands(program, run)
  addKeyspaceCommands(program, run)
  addLimitCommands(program, run)
  addDefragCommand(program, run)
  addBalancerCommands(program, run)
  addTraceCommands(program, run)
  addAuditCommands(program, run)
  completeHelp(program)
  return program
}

function helpWidth({ isTTY, columns }: Call['stdout']): number {
  return (isTTY ? columns : undefined) ?? HELP_COLUMNS
}

/** Sets the flags that were not given from the invocation's variables. Commander reads the process's. */
function readVariables(program: Command): void {
  for (const option of program.options) {
    const name = option.attributeName()
    if (option.envVar === undefined || program.getOptionValueSource(name) === 'cli') continue
    const value = invocation().env[option.envVar]
    const source = value === undefined ? 'default' : 'env'
    program.setOptionValueWithSource(name, value ?? option.defaultValue, source)
  }
}

function flag(flags: string, text: string): Option {
  const name = /--([a-z-]+)/.exec(flags)?.[1]?.replaceAll('-', '_').toUpperCase()
  return new Option(flags, text).env(`SHARDGLASS_${name}`)
}

function withChange(command: Command): Command {
  return command
    .option('--reason <text>', 'recorded in the configuration')
    .option('--if-config <n>', 'only if this is the latest configuration')
    .option('--wait', 'wait until the change is complete')
    .option(
      '--wait-seconds <n>',
      'how long to wait (default: until there is no progress for 300 s)',
    )
}

type PinFlags = { readonly pin?: boolean; readonly unpin?: boolean }

function withMembers(command: Command): Command {
  return withChange(command)
    .option('--yes', 'do not ask before a change that may cost the group its majority')
    .option('--plan', "only print the group's fault tolerance before, during and after the change")
}

function withDestination(command: Command): Command {
  return command
    .option('--to <gid>', 'only moves to this group')
    .option('--force', 'also frozen shards; stop the destination for good first')
}

function withPin(command: Command): Command {
  return command
    .option('--pin', 'pin the shards, so that joins and leaves do not move them')
    .option('--unpin', 'unpin the shards')
}

function withWeight(command: Command): Command {
  return command.option('--by <weight>', 'load (requests per second) or bytes', 'load')
}

function join(gid: string, servers: readonly string[]) {
  return { op: 'join', gid: wholeNumber(gid, 'GID', 1), servers } as const
}

function leave(gid: string) {
  return { op: 'leave', gid: wholeNumber(gid, 'GID', 1) } as const
}

/** Builds the change for `move`. A single shard without pinning uses the `move` operation. */
function move(text: string, gidText: string, { pin, unpin }: PinFlags): Change {
  const gid = wholeNumber(gidText, 'GID', 1)
  const shards = shardsIn([text], SHARDS_MAX)
  if (typeof shards === 'string') throw new UsageError(`SHARDS: ${shards}`)
  if (pin === true && unpin === true) throw new UsageError('give --pin or --unpin, not both')
  const [shard, ...others] = shards
  const isPinned = pin === true || unpin === true
  if (shard !== undefined && others.length === 0 && !isPinned) return { op: 'move', shard, gid }
  return {
    op: 'moves',
    moves: shards.map(one => ({ shard: one, gid })),
    pin: isPinned ? pin === true : null,
  }
}
