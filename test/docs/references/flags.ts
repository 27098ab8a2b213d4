// The reference of flags, from the tables that the programs parse and from shardctl's command tree.

import type { Command, Option } from 'commander'
import { OIDC_FLAGS } from '../../../dashboard/auth/oidc/settings.ts'
import { DASHBOARD_FLAGS } from '../../../dashboard/options.ts'
import { ARCHIVE_FLAGS } from '../../../ops/archive/archive-options.ts'
import { SERVE_FLAGS } from '../../../ops/machine/agent/served/serve-flags.ts'
import { DEV_FLAGS } from '../../../ops/machine/dev/flags.ts'
import { LOCAL_CLUSTER_FLAGS, START_FLAGS } from '../../../ops/machine/local/flags.ts'
import * as deploy from '../../../ops/machine/provision/deploy-flags.ts'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { HEADINGS, listedCommands, pathOf } from '../../../ops/shardctl/help.ts'
import { FRONT_FLAGS } from '../../../server/etcd/front-flags.ts'
import {
  type Flag,
  type FlagTable,
  flagName,
  LOG_FLAGS,
  variableName,
} from '../../../server/process/flags.ts'
import { SHARDKV_FLAGS, SHARDMASTER_FLAGS } from '../../../server/runtime/options.ts'
import { code, page, plain, table } from './markdown.ts'

/** Subcommand of `shardglass` → its flags, or a sentence if it has none. */
export const PROGRAMS: Readonly<Record<string, FlagTable | string>> = {
  start: START_FLAGS,
  dev: DEV_FLAGS,
  reset: LOCAL_CLUSTER_FLAGS,
  observe: 'Takes no flags. `SHARDGLASS_DATA` names the folder of the local cluster.',
  secret: deploy.SECRET_FLAGS,
  adopt: deploy.ADOPT_FLAGS,
  serve: SERVE_FLAGS,
  refound: deploy.REFOUND_FLAGS,
  'check-scale': deploy.SCALE_CHECK_FLAGS,
  shardmaster: SHARDMASTER_FLAGS,
  shardkv: SHARDKV_FLAGS,
  archive: ARCHIVE_FLAGS,
  dashboard: DASHBOARD_FLAGS,
  front: FRONT_FLAGS,
}

/** A flag of shardctl is explained once if this many commands have it in the same meaning. */
const SHARING_COMMANDS_MIN = 5

const NODE_FLAGS = common([SHARDKV_FLAGS, SHARDMASTER_FLAGS])
const SERVERS: readonly FlagTable[] = [
  SHARDKV_FLAGS,
  SHARDMASTER_FLAGS,
  ARCHIVE_FLAGS,
  DASHBOARD_FLAGS,
]
const SERVER_FLAGS = common(SERVERS)

export function programFlagsPage(): string {
  return page('Flags of shardglass', [
    'Each program prints its flags with `--help`. ' +
      '[Configuration](../operate/install.md#configure-a-process) explains variables, lists and ' +
      'repeated flags. `shardctl` has [its own page](shardctl-flags.md).',
    '## Flags of every program that takes flags',
    flagTable(LOG_FLAGS),
    ...Object.entries(PROGRAMS).flatMap(([name, flags]) => [
      `## shardglass ${name}`,
      ...programBlocks(flags),
    ]),
    '## Flags of every node',
    'With `--join`, a node discovers `--peers`, `--shardmasters` and `--replica`.',
    ...besides('server', SERVER_FLAGS, NODE_FLAGS),
    '## Flags of every server',
    flagTable(SERVER_FLAGS),
  ])
}

function programBlocks(flags: FlagTable | string): readonly string[] {
  if (typeof flags === 'string') return [flags]
  if (flags === SHARDKV_FLAGS || flags === SHARDMASTER_FLAGS)
    return besides('node', NODE_FLAGS, flags)
  if (flags === DASHBOARD_FLAGS) {
    return [
      ...besides('server', SERVER_FLAGS, without(OIDC_FLAGS, flags)),
      'Only for a [sign-in with OpenID Connect](../operate/sign-in.md):',
      flagTable(OIDC_FLAGS),
    ]
  }
  return SERVERS.includes(flags) ? besides('server', SERVER_FLAGS, flags) : [flagTable(flags)]
}

function besides(kind: string, shared: FlagTable, flags: FlagTable): readonly string[] {
  return [
    `The [flags of every ${kind}](#flags-of-every-${kind}), and:`,
    flagTable(without(shared, flags)),
  ]
}

/** The flags that all tables have in the same meaning. */
function common([first, ...others]: readonly FlagTable[]): FlagTable {
  const isShared = ([name, flag]: [string, Flag]) => others.every(one => isSame(name, flag, one))
  return Object.fromEntries(Object.entries(first).filter(isShared))
}

function without(shared: FlagTable, flags: FlagTable): FlagTable {
  return Object.fromEntries(
    Object.entries(flags).filter(([name, flag]) => !isSame(name, flag, shared)),
  )
}

function isSame(name: string, flag: Flag, other: FlagTable): boolean {
  return name in other && flagTable({ [name]: flag }) === flagTable({ [name]: other[name] })
}

function flagTable(flags: FlagTable): string {
  const row = (name: string, { placeholder, help, schema, hasVariable }: Flag) => [
    code(`${flagName(name)} ${placeholder}`.trim()),
    `${schema.safeParse(undefined).success ? '' : '**required:** '}${plain(help)}`,
    hasVariable ? code(variableName(name)) : '',
  ]
  return table(
    ['flag', 'meaning', 'variable'],
    Object.entries(flags).map(([name, flag]) => row(name, flag)),
  )
}

export function shardctlFlagsPage(): string {
  const ignore = () => {}
  const program = declareCommands(() => ignore)
  const named = (name: string) => program.commands.filter(one => one.name() === name)
  const twins = program.commands.filter(one => !listedCommands(program).includes(one))
  const shared = sharedRows(program)
  const blocksOf = (command: Command) => commandBlocks(command, shared)
  return page('Commands and flags of shardctl', [
    '[shardctl](shardctl.md) explains connections, repeated flags and times. ' +
      '[Error codes](error-codes.md#shardctl) has its errors and exit codes.',
    '## Flags of every command',
    table(
      ['flag', 'meaning', 'variable'],
      program.options.map(one => [...optionRow(one), one.envVar ? code(one.envVar) : '']),
    ),
    '## Flags of several commands',
    table(['flag', 'meaning'], shared),
    ...Object.entries(HEADINGS).flatMap(([heading, names]) => [
      `## ${heading}`,
      ...names.flatMap(named).flatMap(blocksOf),
    ]),
    '## Not listed in the help',
    ...twins.flatMap(blocksOf),
  ])
}

function sharedRows(program: Command): readonly string[][] {
  const rowsOf = ({ options, commands }: Command): string[][] => [
    ...options.map(optionRow),
    ...commands.flatMap(rowsOf),
  ]
  const rows = program.commands.flatMap(rowsOf)
  return rows
    .filter(row => rows.filter(one => `${one}` === `${row}`).length >= SHARING_COMMANDS_MIN)
    .filter((row, at, frequent) => frequent.findIndex(([flag]) => flag === row[0]) === at)
    .sort()
}

function commandBlocks(command: Command, shared: readonly string[][]): readonly string[] {
  const path = pathOf(command)
  const operands = command.registeredArguments.map(one => {
    const name = `${one.name()}${one.variadic ? '...' : ''}`
    return one.required ? `<${name}>` : `[${name}]`
  })
  const usage = code(['shardctl', path, ...operands].join(' '))
  const purpose = plain(command.description())
  const rows = command.options.filter(({ hidden }) => !hidden).map(optionRow)
  const isShared = (row: string[]) => shared.some(one => `${one}` === `${row}`)
  const names = rows.filter(isShared).map(([flag]) => flag.replace(/ <.*>/, ''))
  return [
    `${path.includes(' ') ? '####' : '###'} ${path}`,
    purpose === '' ? usage : `${usage}: ${purpose}`,
    table(
      ['flag', 'meaning'],
      rows.filter(row => !isShared(row)),
    ),
    names.length === 0 ? '' : `[Takes](#flags-of-several-commands) ${names.join(', ')}.`,
    ...command.commands.flatMap(one => commandBlocks(one, shared)),
  ]
}

function optionRow({ flags, description, mandatory, argChoices, defaultValue }: Option): string[] {
  const notes = [
    argChoices === undefined ? '' : ` (one of: ${argChoices.join(', ')})`,
    ['string', 'number'].includes(typeof defaultValue) ? ` (default: ${defaultValue})` : '',
  ]
  return [code(flags), `${mandatory ? '**required:** ' : ''}${plain(description + notes.join(''))}`]
}
