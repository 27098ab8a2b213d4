// Where the dashboard does what an advice says. Advice is worded once, for `shardctl`, the alerts and
// the dashboard, so it names commands. Each command that has a page or a preview leads there.

import { logPageFor } from '../../ops/cluster-state/logged-lines.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { MINORITY } from '../../ops/monitoring/health/witnesses.ts'
import { FLEET_PLAN_PATH } from '../views/fleet-forms.tsx'
import { DEFRAG_PATH } from '../views/space-panel.tsx'
import { TENANT_PAGE, tenantUrl } from './tenant-reader.ts'
import { type LinkFields, linkTo } from './time-range.ts'

/** The label ends in "…" if the link leads to the preview of a change. */
export type Link = { readonly label: string; readonly href: string }

/** Gets the words after the command: its arguments, and then perhaps the rest of a sentence. */
type Command = (args: readonly string[]) => Link | null

const COMMAND_LINE = /shardctl((?: (?!shardctl)[\w.:/-]*\w)+)/g
const MACHINES = link('machines', '/machines')
const NODES = link('nodes', '/nodes')
const RECONFIGURE = link('reconfigure', '/reconfigure')
const MOVE_SHARDS = link('move shards', '/reconfigure')
const KEYSPACES = link('keyspaces', TENANT_PAGE)

const COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  ['recover', ([gid]) => link('recovery', recoveryUrl(numberIn(gid) ?? 'all'))],
  ['reopen', () => link('reopen…', recoveryUrl('all'))],
  ['machine list', () => MACHINES],
  ['machine decommission', ([name]) => machineAction('decommission', name)],
  ['machine readmit', ([name]) => machineAction('readmit', name)],
  ['repair status', () => MACHINES],
  ['repair resume', () => link('resume…', fleetPlanUrl({ op: 'resume' }))],
  ['group add', () => RECONFIGURE],
  ['group grow', ([flag]) => growth(flag !== '--undo')],
  ['join', () => RECONFIGURE],
  ['leave', () => RECONFIGURE],
  [
    'cancel',
    args => plan('cancel the moves…', { op: 'cancel', gid: numberIn(flagValue('--to', args)) }),
  ],
  ['balance', args => plan('balance…', balanceFields(args))],
  ['balancer on', () => link('turn it on…', fleetPlanUrl({ op: 'balancer', to: 'on' }))],
  ['balancer status', () => link('balancer', '/shards')],
  ['move', () => MOVE_SHARDS],
  ['du', () => link('keys', '/keys')],
  ['defrag', () => link('defragment…', DEFRAG_PATH)],
  ['status', () => NODES],
  ['members', () => NODES],
  ['upgrade', () => link('upgrade', '/upgrade')],
  ['network', () => link('network', '/network')],
  ['history', () => link('configurations', '/configs')],
  ['clients', ([token = null]) => link(token ?? 'clients', linkTo('/clients', { token }))],
  ['trace slow', () => link('slow requests', '/requests')],
  ['trace handoff', ([shard]) => shardLink(shard)],
  ['top', args => shardLink(flagValue('--shard', args))],
  ['audit', () => link('audit', '/audit')],
  ['token', () => link('tokens', '/settings')],
  ['backup retire', () => link('backup jobs', '/settings')],
  ['keyspace', () => KEYSPACES],
  ['keyspace set', ([name]) => keyspaceLink(name)],
  ['limit set', ([kind, name]) => (kind === 'keyspace' ? keyspaceLink(name) : null)],
])

/** Condition → the remedy that its advice describes without a command. */
const BY_CONDITION: ReadonlyMap<string, Link> = new Map([
  // A minority gets no advice. The page offers nothing until the other machines are said to be off.
  [MINORITY, link('recovery, if they are lost', recoveryUrl('all'))],
  ['ShardglassApplyBehind', MOVE_SHARDS],
  ['ShardglassDiskSlow', MACHINES],
  ['ShardglassEventLoopSaturated', MOVE_SHARDS],
  ['ShardglassOverloaded', RECONFIGURE],
  ['ShardglassProcessFrozen', MACHINES],
  ['ShardglassReplicaCorrupt', MACHINES],
])

/** A finding's evidence, then its remedies, then its runbook entry. */
export function linksOf(finding: Partial<Finding>): readonly Link[] {
  const { href, action = '', condition = '', recovery, runbook } = finding
  const log = logPageFor(action)
  return [
    href ? link('details', href) : [],
    log ? link('log', log) : [],
    remediesIn(action),
    (action !== '' && BY_CONDITION.get(condition)) || [],
    recovery ? link('recovery', recovery) : [],
    runbook ? link('runbook', runbook) : [],
  ].flat()
}

/** The links for the commands that an advice names, in their order. */
export function remediesIn(advice: string): readonly Link[] {
  return [...advice.matchAll(COMMAND_LINE)].flatMap(([, line = '']) => {
    const words = line.trim().split(' ')
    const length = COMMANDS.has(words.slice(0, 2).join(' ')) ? 2 : 1
    return COMMANDS.get(words.slice(0, length).join(' '))?.(words.slice(length)) ?? []
  })
}

export function recoveryUrl(gid: number | string): string {
  return `/groups/${gid}/recovery`
}

export function fleetPlanUrl(fields: LinkFields): string {
  return linkTo(FLEET_PLAN_PATH, fields)
}

function link(label: string, href: string): Link {
  return { label, href }
}

function plan(label: string, fields: LinkFields): Link {
  return link(label, linkTo('/reconfigure/plan', fields))
}

/** An advice about several machines has the placeholder NAME. */
function machineAction(op: string, name = 'NAME'): Link {
  return name === 'NAME' ? MACHINES : link(`${op} ${name}…`, fleetPlanUrl({ op, name }))
}

function growth(isOn: boolean): Link {
  const href = fleetPlanUrl({ op: 'grow', to: isOn ? null : 'off' })
  return link(isOn ? 'grow…' : 'keep the sizes…', href)
}

function balanceFields(args: readonly string[]): LinkFields {
  const pin = args.includes('--pin') ? 'yes' : null
  return { op: 'balance', by: flagValue('--by', args) ?? null, pin }
}

function shardLink(shard: string | undefined): Link | null {
  return numberIn(shard) === null ? null : link(`shard ${shard}`, `/shards/${shard}`)
}

function keyspaceLink(name: string | undefined): Link {
  return name === undefined ? KEYSPACES : link(`keyspace ${name}`, tenantUrl(name))
}

function flagValue(flag: string, args: readonly string[]): string | undefined {
  return args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined
}

function numberIn(word = ''): string | null {
  return /^\d+$/.test(word) ? word : null
}
