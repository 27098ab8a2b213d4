// shardctl's commands on configurations: showing them, planning and making changes, and waiting
// until the shards have arrived.

import { isRecord } from '../../../server/base/json.ts'
import { type ConfigView, type PlanView, ShardglassError } from '../../../server/client/clerk.ts'
import type { ChangeOptions } from '../../../server/client/shardmaster/client.ts'
import { movesOfChange } from '../../../server/client/shardmaster/config-decode.ts'
import { escaped } from '../../../server/process/log.ts'
import { nodesOf, placesOf } from '../../../server/shardmaster/config/config.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { isRestoring, RESTORE_IN_PROGRESS } from '../../../server/shardmaster/recovery/restore.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { activeMoves } from '../../cluster-state/active-moves.ts'
import { cancellationText, replicaChanges } from '../../cluster-state/change-details.ts'
import {
  columns,
  incomingBytes,
  type NodeView,
  nodeViews,
  progressOf,
  statusTable,
} from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import type { Names } from '../../cluster-state/names.ts'
import { type PlanDetail, planOf } from '../../cluster-state/plan.ts'
import { outOfReachIn, REACH_ADVICE, reachText } from '../../cluster-state/reach/out-of-reach.ts'
import { viewsBehind } from '../../cluster-state/reach/views-behind.ts'
import {
  waitingAdvice,
  waitingIn,
  waitingText,
} from '../../cluster-state/reach/waiting-machines.ts'
import { upgradeLine } from '../../cluster-state/upgrade-text.ts'
import { recoveryNotes } from '../../procedures/recovery/recovery-text.ts'
import { namesAtTerminal } from '../names.ts'
import { CODE, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import { checkChange, checkPlan } from './change-check.ts'

export type ChangeFlags = {
  readonly reason?: string
  readonly ifConfig?: string
  readonly wait?: boolean
  readonly waitSeconds?: string
}

const WAIT_POLL_MS = 250

export async function change(
  session: Session,
  wanted: Change,
  flags: ChangeFlags,
): Promise<number> {
  const timeout = new WaitTimeout(flags.waitSeconds)
  const before = await session.shardmasters.query()
  const warnOfRisks = await checkChange(session, wanted)
  const config = await session.shardmasters.change(wanted, changeOptions(flags))
  session.hasChanged = true
  warnOfRisks()
  const isSettled =
    flags.wait !== true || (await waitUntilSettled(session, { before, config, timeout }))
  const isNew = config.num > before.num
  show(
    session,
    config,
    `${isNew ? '' : `${noChangeText(wanted)}\n`}${await shownConfig(session, config)}`,
  )
  return isSettled ? CODE.ok : CODE.unavailable
}

export function changeOptions({ reason, ifConfig }: ChangeFlags): ChangeOptions {
  return {
    ...(reason === undefined ? {} : { reason }),
    ...(ifConfig === undefined ? {} : { ifConfig: wholeNumber(ifConfig, '--if-config') }),
  }
}

function noChangeText(wanted: Change): string {
  if (wanted.op === 'address')
    return `group ${wanted.gid} already has these addresses: nothing changes`
  if (wanted.op === 'moves') return 'these shards are already in place: nothing changes'
  if (!('gid' in wanted)) return 'nothing changes'
  const { op, gid } = wanted
  if (op === 'move') return `group ${gid} already owns shard ${wanted.shard}: nothing changes`
  return `group ${gid} has already ${op === 'join' ? 'joined' : 'left'}: nothing changes`
}

export async function plan(session: Session, wanted: Change): Promise<number> {
  const found = await session.shardmasters.plan(wanted)
  await checkPlan(session, found, wanted)
  show(session, found, planText(found))
  return CODE.ok
}

export type BalanceFlags = ChangeFlags & { readonly by?: string; readonly pin?: boolean }

export async function planBalance(session: Session, flags: BalanceFlags): Promise<number> {
  const found = await session.shardmasters.planBalance(weightOf(flags), { pin: flags.pin === true })
  await checkPlan(session, found)
  show(session, found, planText(found))
  return CODE.ok
}

/** Carries out the balancing plan, unless the configuration has changed since it was made. */
export async function balance(session: Session, flags: BalanceFlags): Promise<number> {
  const found = await session.shardmasters.planBalance(weightOf(flags), { pin: flags.pin === true })
  const moves = movesOfChange(found)
  if (!session.isJson || moves.length === 0) show(session, found, planText(found))
  if (moves.length === 0) return CODE.ok
  const wanted = { op: 'moves', moves, pin: flags.pin === true ? true : null } as const
  return change(session, wanted, { ...flags, ifConfig: flags.ifConfig ?? String(found.base) })
}

function weightOf({ by = 'load' }: BalanceFlags): 'load' | 'bytes' {
  if (by === 'load' || by === 'bytes') return by
  throw new UsageError('--by must be load or bytes')
}

export async function config(session: Session, num: string | undefined): Promise<number> {
  const number = num === undefined ? -1 : wholeNumber(num, 'NUM', -1)
  const found = await session.shardmasters.query(number)
  show(session, found, await shownConfig(session, found))
  return CODE.ok
}

export async function history(session: Session, flags: { limit: string }): Promise<number> {
  const found = await session.shardmasters.history(wholeNumber(flags.limit, '--limit', 1))
  const oldest = found.at(-1)
  const beyond =
    oldest?.cause.op === 'address' ? await session.shardmasters.query(oldest.num - 1) : undefined
  const names = await namesInConfigs(session, found)
  const rows = found.map((item, index) => {
    const changes = replicaChanges(item, found[index + 1] ?? beyond, names).join(', ')
    return [String(item.num), timeOf(item), causeText(item) + (changes && `: ${changes}`)]
  })
  show(session, found, columns([['CONFIG', 'DECIDED', 'CAUSE'], ...rows]))
  return CODE.ok
}

export async function status(session: Session): Promise<number> {
  const { latest, failure, views: known } = await allNodes(session)
  const views = [...known, ...(await departedGroupViews(session, latest, known))]
  const isEmpty = views.some(({ status }) => status?.gid === 0 && status.machine.isDataMissing)
  const unread = isEmpty
    ? 'the shardmasters have no configuration'
    : `the configuration cannot be read: ${failure}`
  const names = await namesAtTerminal(session, views)
  const label = names && ((url: string): string => names.node(url))
  const head = latest === null ? `${unread}\n` : `${configText(latest, label)}\n\n`
  const upgrade = upgradeLine(views, label)
  const last = upgrade === null ? '' : `\n\n${upgrade}`
  const [unreached, waiting] = await Promise.all([
    outOfReachIn(session, views),
    waitingIn(views, session.token),
  ])
  const empty = waiting.flatMap(machine => machine.nodes)
  const nodes = views.map(({ url, json = null, error }) => {
    return {
      url,
      status: json,
      error,
      ...(unreached.includes(url) && { isOutOfReach: true }),
      ...(empty.includes(url) && { isWaiting: true }),
    }
  })
  const doubt = unreached.length === 0 ? '' : `\n\n${reachText(unreached)} ${REACH_ADVICE}`
  const waits = waiting.map(one => escaped(`${waitingText(one)}. ${waitingAdvice(one)}`))
  const strays = label && latest ? strayLines(session, latest, known, label) : []
  const rows = statusTable(views, { outOfReach: unreached, waiting: empty, label })
  const table = [rows, ...waits, ...strays].join('\n') + doubt
  show(session, { config: latest, nodes }, head + table + recoveryNotes(views) + last)
  return latest === null ? CODE.unavailable : CODE.ok
}

/** Explains silent rows that are no replicas, such as those planned for a new machine. */
function strayLines(
  session: Session,
  latest: ConfigView,
  views: readonly NodeView[],
  label: (url: string) => string,
): readonly string[] {
  const listed = [...mastersOf(session, latest), ...nodesOf(latest)]
  return views
    .filter(({ url, status }) => status === null && !listed.includes(url))
    .filter(({ url }) => session.entries.includes(url))
    .map(
      ({ url }) => `${label(url)} is among the given addresses, but is no replica of the cluster`,
    )
}

function mastersOf(session: Session, latest: ConfigView | null): readonly string[] {
  return latest?.addresses?.['0']?.filter(Boolean) ?? session.givenMasters
}

/** The status of all known nodes: those in flags, the local cluster and the configuration. */
export async function allNodes(session: Session): Promise<{
  readonly latest: ConfigView | null
  /** Why `latest` is null. */
  readonly failure: string | null
  readonly views: readonly NodeView[]
}> {
  const { latest, failure } = await session.shardmasters.query().then(
    config => ({ latest: config, failure: null }),
    error => {
      if (!(error instanceof ShardglassError)) throw error
      return { latest: null, failure: error.message }
    },
  )
  const members = latest === null ? [] : nodesOf(latest)
  const masters = mastersOf(session, latest)
  const urls = [...new Set([...masters, ...session.knownNodes, ...members])]
  const views = await viewsBehind(urls, session.token)
  const isStray = ({ url, status }: NodeView): boolean =>
    status === null && !masters.includes(url) && !members.includes(url)
  const former = latest?.addresses && views.some(isStray) ? await formerUrls(session, latest) : []
  return { latest, failure, views: views.filter(one => !isStray(one) || !former.includes(one.url)) }
}

/** The addresses that the present groups have had lately. Flags may still name a replaced replica. */
async function formerUrls(session: Session, latest: ConfigView): Promise<readonly string[]> {
  const history = await session.shardmasters.history().catch(() => [latest])
  return history.flatMap(({ groups, addresses }) => [
    ...(addresses?.['0'] ?? []),
    ...Object.keys(latest.groups).flatMap(gid => groups[gid] ?? []),
  ])
}

/** The status of groups that have left but still serve shards that others await. */
async function departedGroupViews(
  session: Session,
  latest: ConfigView | null,
  known: readonly NodeView[],
): Promise<readonly NodeView[]> {
  if (latest === null) return []
  const awaited = activeMoves(known).filter(({ phase }) => phase === 'awaited')
  const urls = new Set<string>()
  for (const [gid, num] of new Map(awaited.map(({ peer, config }) => [peer, config]))) {
    const places =
      placesOf(latest, gid) ??
      placesOf(await session.shardmasters.query(num - 1).catch(() => latest), gid)
    for (const url of places ?? []) urls.add(url)
  }
  const remaining = [...urls].filter(url => url !== '' && !known.some(view => view.url === url))
  return nodeViews(remaining, session.token)
}

/**
 * Waits until all groups have adopted the configuration and no shard is moving; false on timeout.
 */
export async function waitUntilSettled(
  session: Session,
  wait: { before: ConfigView; config: ConfigView; timeout: WaitTimeout },
): Promise<boolean> {
  const { before, config: target, timeout } = wait
  const groups = { ...before.groups, ...target.groups } // a group that left still hands off shards
  const gids = Object.keys(groups).map(Number)
  let urls = Object.values(groups).flat()
  let lastText = ''
  const isSettled = await timeout.until(WAIT_POLL_MS, async () => {
    const views = await nodeViews(urls, session.token)
    const progress = progressOf(views, awaitedGroups(gids, target, views))
    if (progress !== null && progress.config >= target.num && progress.moving === 0) return true
    if (progress === null) {
      // A replica that was added during the move may lead by now.
      const latest = await session.shardmasters.query().catch(() => target)
      const added = gids.flatMap(gid => placesOf(latest, gid) ?? []).filter(Boolean)
      urls = [...new Set([...urls, ...added])]
    }
    const text = progress === null ? 'waiting for the leaders' : progressText(progress, target)
    if (text !== lastText && !session.isJson) say(text)
    lastText = text
    if (progress !== null) timeout.note(`${text} ${incomingBytes(views)}`)
    return false
  })
  if (isSettled) return true
  const detail = 'the change was applied, but its shards did not finish moving in time'
  if (session.isJson) say(JSON.stringify({ code: 'not-arrived', detail }))
  else say(`shardctl: ${detail}`)
  return false
}

/**
 * The groups to wait for. Skips a departed group without a leader, since it may never have run. If
 * it does hold shards, their destinations still show them as moving.
 */
function awaitedGroups(
  gids: readonly number[],
  { groups }: ConfigView,
  views: readonly NodeView[],
): readonly number[] {
  return gids.filter(
    gid => gid in groups || (leaderOf(String(gid), views)?.status?.machine.config ?? null) !== null,
  )
}

function progressText(progress: { config: number; moving: number }, target: ConfigView): string {
  const { config: adopted, moving } = progress
  if (adopted < target.num) return `groups are at configuration ${adopted} of ${target.num}`
  return `${moving} shard${moving === 1 ? ' is' : 's are'} still moving`
}

/** The text of a configuration. At a terminal, a replica that has a name goes by it. */
export async function shownConfig(session: Session, found: ConfigView): Promise<string> {
  const names = await namesInConfigs(session, [found])
  return configText(found, (url, gid) => names?.inGroup(gid, url) ?? url)
}

function namesInConfigs(
  session: Session,
  configs: readonly ConfigView[],
): Promise<Names | undefined> {
  const nodes = [...new Set(configs.flatMap(nodesOf))].map(url => ({ url, status: null }))
  return namesAtTerminal(session, nodes)
}

/** A configuration's number and cause, and each group's shard count and addresses. */
function configText(found: ConfigView, label = (url: string, _gid: number): string => url): string {
  const rows = Object.keys(found.groups).map(gid => {
    const servers = (placesOf(found, Number(gid)) ?? []).map(url =>
      url ? label(url, Number(gid)) : '-',
    )
    const count = found.shards.filter(owner => owner === Number(gid)).length
    return [gid, String(count), servers.join(' ')]
  })
  const unowned = found.shards.filter(owner => owner === 0).length
  const lost = unowned === 0 ? '' : `\n${unowned} shards have no group`
  const head = `configuration ${found.num}: ${causeText(found)}`
  const closed = isRestoring(found) ? `\nclients are refused: ${RESTORE_IN_PROGRESS}` : ''
  const { pinned = [] } = found
  const stays = pinned.length === 0 ? '' : `\npinned: ${ranges(pinned)}`
  return `${head}\n${columns([['GROUP', 'SHARDS', 'SERVERS'], ...rows])}${lost}${stays}${closed}`
}

function causeText({ cause }: ConfigView): string {
  const { op, actor, reason } = cause
  if (op === undefined) return 'its cause is hidden from a token with a prefix'
  const who = typeof actor === 'string' && actor !== '' ? ` by ${actor}` : ''
  const why = typeof reason === 'string' && reason !== '' ? ` (${reason})` : ''
  const isOneMove = op === 'moves' && Array.isArray(cause.moves) && cause.moves.length === 1
  const what =
    cancellationText(cause) ??
    `${isOneMove ? 'move' : String(op)}${op === 'reopen' && Array.isArray(cause.shards) ? ` of ${shardsText(cause.shards)}` : subjectOf(cause)}`
  return escaped(`${what}${who}${why}`)
}

function subjectOf({ op, step, gid, shard, moves }: ConfigView['cause']): string {
  if (op === 'restore') return `: ${step}`
  if (op === 'move') return ` of shard ${shard} to group ${gid}`
  if (!Array.isArray(moves)) return gid === undefined ? '' : ` of group ${gid}`
  const gids = new Set(moves.map(one => Number(one?.gid)))
  const where = gids.size === 1 ? `group ${[...gids][0]}` : `${gids.size} groups`
  return ` of ${shardsText(moves.map(one => Number(one?.shard)))} to ${where}`
}

function shardsText(shards: readonly number[]): string {
  return `${shards.length === 1 ? 'shard' : 'shards'} ${ranges(shards)}`
}

function timeOf(found: ConfigView): string {
  return found.at === 0 ? '-' : new Date(found.at).toISOString()
}

function planText(found: PlanView): string {
  const plan = planOf(found)
  const { moves, groups } = plan
  const rows = groups.map(({ gid, before, after }) => [gid, before, after].map(String))
  const table = columns([['GROUP', 'BEFORE', 'AFTER'], ...rows])
  const lines = moves.map(({ shard, from, to, keys, bytes }) => {
    const size = keys === null ? '' : `, ${keys} keys, ${bytes} bytes`
    return `shard ${shard}: ${from} → ${to}${size}`
  })
  const warnings = found.warnings.map(warning => `warning: ${warning}`)
  const head = `plan on configuration ${found.base}: ${moves.length} shards move`
  const details = [...weightLines(plan), ...lines, ...forecastLines(plan)]
  return [head, table, ...details, ...explanationLines(found, plan), ...warnings].join('\n')
}

function explanationLines(found: PlanView, { explanation }: PlanDetail): readonly string[] {
  const { change: planned } = found
  const lines = explanation.map(text => `why: ${text}`)
  const pinned = isRecord(planned) && planned.pin === true ? movesOfChange(found) : []
  return pinned.length === 0
    ? lines
    : [...lines, `pins: ${ranges(pinned.map(({ shard }) => shard))}`]
}

function weightLines({ weights }: PlanDetail): readonly string[] {
  if (weights === null) return []
  const rows = weights.map(({ gid, before, after }) => [gid, before, after])
  return ['', columns([['GROUP', 'BEARS', 'WILL BEAR'], ...rows.map(row => row.map(String))]), '']
}

function forecastLines({ forecast }: PlanDetail): readonly string[] {
  if (forecast === null) return []
  const { seconds, pauseMs } = forecast
  return [`takes about ${seconds} s; requests for one shard wait for about ${pauseMs} ms`]
}
