// The reference of flags, from the tables that the programs parse and from shardctl's command tree.

import type { Command, Option } from 'commander'
import { DASHBOARD_FLAGS } from '../../../dashboard/options.ts'
import { SERVE_FLAGS } from '../../../ops/agent/served/serve-flags.ts'
import { ARCHIVE_FLAGS } from '../../../ops/archive/archive-options.ts'
import { DEV_FLAGS } from '../../../ops/dev/flags.ts'
import { LOCAL_CLUSTER_FLAGS, START_FLAGS } from '../../../ops/local/flags.ts'
import * as deploy from '../../../ops/provision/deploy-flags.ts'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { HEADINGS, listedCommands, pathOf } from '../../../ops/shardctl/help.ts'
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
  serve: SERVE_FLAGS,
  init: deploy.INIT_FLAGS,
  run: "Its one argument is the machine's folder. `--agent-only` is for supervisors: it refuses a folder without `machine.json`, and waits while the folder or its port is in use.",
  add: deploy.ADD_FLAGS,
  replace: deploy.REPLACE_FLAGS,
  remove: deploy.REMOVE_FLAGS,
  refresh: deploy.REFRESH_FLAGS,
  convert: deploy.CONVERT_FLAGS,
  renew: deploy.RENEW_FLAGS,
  evict: deploy.EVICT_FLAGS,
  refound: deploy.REFOUND_FLAGS,
  'rebuild-admin': deploy.REBUILD_ADMIN_FLAGS,
  shardmaster: SHARDMASTER_FLAGS,
  shardkv: SHARDKV_FLAGS,
  archive: ARCHIVE_FLAGS,
  dashboard: DASHBOARD_FLAGS,
}

const NODE_FLAGS = Object.fromEntries(
  Object.entries(SHARDKV_FLAGS).filter(([name, flag]) => SHARDMASTER_FLAGS[name] === flag),
)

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
    flagTable(NODE_FLAGS),
  ])
}

function programBlocks(flags: FlagTable | string): readonly string[] {
  if (typeof flags === 'string') return [flags]
  if (flags !== SHARDKV_FLAGS && flags !== SHARDMASTER_FLAGS) return [flagTable(flags)]
  const own = Object.entries(flags).filter(([name]) => !(name in NODE_FLAGS))
  return [
    'The [flags of every node](#flags-of-every-node), and:',
    flagTable(Object.fromEntries(own)),
  ]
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
  return page('Commands and flags of shardctl', [
    '[shardctl](shardctl.md) explains connections, repeated flags and times. ' +
      '[Error codes](error-codes.md#shardctl) has its errors and exit codes.',
    '## Flags of every command',
    table(
      ['flag', 'meaning', 'variable'],
      program.options.map(one => [...optionRow(one), one.envVar ? code(one.envVar) : '']),
    ),
    ...Object.entries(HEADINGS).flatMap(([heading, names]) => [
      `## ${heading}`,
      ...names.flatMap(named).flatMap(commandBlocks),
    ]),
    '## Not listed in the help',
    ...twins.flatMap(commandBlocks),
  ])
}

function commandBlocks(command: Command): readonly string[] {
  const path = pathOf(command)
  const operands = command.registeredArguments.map(one => {
    const name = `${one.name()}${one.variadic ? '...' : ''}`
    return one.required ? `<${name}>` : `[${name}]`
  })
  const usage = code(['shardctl', path, ...operands].join(' '))
  const purpose = plain(command.description())
  return [
    `${path.includes(' ') ? '####' : '###'} ${path}`,
    purpose === '' ? usage : `${usage}: ${purpose}`,
    table(['flag', 'meaning'], command.options.map(optionRow)),
    ...command.commands.flatMap(commandBlocks),
  ]
}

function optionRow({ flags, description, mandatory, argChoices, defaultValue }: Option): string[] {
  const notes = [
    argChoices === undefined ? '' : ` (one of: ${argChoices.join(', ')})`,
    ['string', 'number'].includes(typeof defaultValue) ? ` (default: ${defaultValue})` : '',
  ]
  return [code(flags), `${mandatory ? '**required:** ' : ''}${plain(description + notes.join(''))}`]
}
