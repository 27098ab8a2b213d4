// How the cluster stands, in sentences that say what to do.

import { diskFindings } from '../../ops/views/disk-text.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { plural, ranges, seconds, whole } from '../views/format.ts'
import type { ClusterView } from './cluster-reader.ts'
import { appliedOf, type GroupView } from './groups.ts'
import type { Moving } from './handoff-tracker.ts'
import { answers, type NodeView } from './node-status.ts'

export type Level = 'ok' | 'note' | 'warn' | 'bad'

/** One sentence on how something stands; the link tells more. */
export type Finding = {
  readonly level: Level
  readonly text: string
  readonly href: string | null
  /** The page of the disaster recovery that may be needed. */
  readonly recovery?: string
}

export type Known = {
  readonly nowMs: number
  /** From metrics, the archive, and what was seen over time. */
  readonly others: readonly Finding[]
  /** Shards on their way. */
  readonly moving: readonly Moving[]
  /** When any of them last got further, ms. */
  readonly advancedAt: number
}

/** The view is newer while somebody looks and every node answers. */
const OLD_MS = 10_000
/** As long as the alerts wait. While parts of shards arrive, other shards and configurations only wait for their turn. */
const STUCK_MS = 60_000
const BEHIND_MS = 120_000

/** The whole cluster in sentences, the worst first. Good is only what no alert is about. */
export function healthOf(
  view: ClusterView,
  groups: readonly GroupView[],
  known: Known,
): readonly Finding[] {
  if (view.version === 0)
    return [{ level: 'note', text: 'Loading the cluster status.', href: null }]
  const found: Finding[] = [...known.others, ...stuckFindings(view, groups, known)]
  if (view.configError !== null) {
    const known =
      view.config === null ? '' : `; configuration ${view.config.num} is shown, the last one seen`
    found.push({
      level: 'bad',
      text: `Cannot read the configuration from any shardmaster (${view.configError})${known}.`,
      href: '/groups/0',
    })
  }
  const served = new Set(
    groups
      .flatMap(({ held }) => held.filter(({ phase }) => phase === 'serving'))
      .map(({ shard }) => shard),
  )
  for (const group of groups) found.push(...(neverCame(group, served) ?? findingsOf(group)))
  if (view.config !== null) found.push(...shardFindings(view.config))
  const order: readonly Level[] = ['bad', 'warn', 'note', 'ok']
  found.sort((one, other) => order.indexOf(one.level) - order.indexOf(other.level))
  const members = groups.filter(({ isMember }) => isMember)
  const isServed = members.every(
    ({ leader, answering, replicas }) => leader !== null && answering === replicas.length,
  )
  const isSeen = view.config !== null && view.configError === null
  const isTroubled = found.some(({ level }) => level === 'bad' || level === 'warn')
  const uneven = unevenText(members)
  const old = known.nowMs - view.at > OLD_MS ? [oldText(known.nowMs - view.at)] : []
  const notes = [...(uneven === null ? [] : [uneven]), ...old].map((text): Finding => {
    return { level: 'note', text, href: null }
  })
  if (!isServed || !isSeen) return [...found, ...notes]
  const isGood = !isTroubled && notes.length === 0
  const well: Finding = { level: isGood ? 'ok' : 'note', text: allWell(groups), href: null }
  return isTroubled ? [...found, well, ...notes] : [well, ...found, ...notes]
}

function oldText(ageMs: number): string {
  return `This status is from ${seconds(Math.round(ageMs / 1000))} ago; refreshing.`
}

/** As the alert has it: shares that a join or leave would even out. */
function unevenText(members: readonly GroupView[]): string | null {
  const counts = members.filter(({ gid }) => gid > 0).map(({ assigned }) => assigned.length)
  const [least, most] = [Math.min(...counts), Math.max(...counts)]
  if (counts.length === 0 || most - least <= 1) return null
  return `The groups are unbalanced, with ${least} to ${most} shards; the next join or leave rebalances unpinned shards.`
}

function stuckFindings(
  { at, config }: ClusterView,
  groups: readonly GroupView[],
  { moving, advancedAt }: Known,
): readonly Finding[] {
  if (at - advancedAt <= STUCK_MS) return []
  const stuck = moving.filter(({ since }) => at - since > STUCK_MS)
  const found: Finding[] = []
  if (stuck.length > 0) {
    const shards = stuck.length > 20 ? '' : ` (${ranges(stuck.map(({ shard }) => shard))})`
    const text = `${plural(stuck.length, 'shard')}${shards} in transit with no progress for a minute: check the source and destination groups.`
    found.push({ level: 'bad', text, href: '/handoffs' })
  }
  const isSettling = config === null || at - config.at < BEHIND_MS
  for (const group of groups) {
    if (isSettling || !group.isMember || group.gid === 0 || group.configNum === null) continue
    if (group.configNum >= config.num) continue
    const text = `${titleOf(group)} is still at configuration ${group.configNum}, and ${config.num} is the latest.`
    found.push({ level: 'bad', text, href: hrefOf(group) })
  }
  return found
}

function allWell(groups: readonly GroupView[]): string {
  const members = groups.filter(({ isMember }) => isMember)
  const spared = Math.min(...members.map(({ voting, majority }) => voting - majority))
  const margin = spared === 1 ? 'any one replica' : `any ${spared} replicas`
  const served = plural(members.length - 1, 'group')
  const well = `The shardmasters and ${served} are serving, and all replicas are up.`
  return spared > 0 ? `${well} Each group can lose ${margin}.` : well
}

/** What there is to say about one group; nothing when all is well. */
export function findingsOf(group: GroupView): readonly Finding[] {
  const disks = group.replicas.filter(answers).flatMap(({ status }) => diskFindings(status))
  return [...serviceFindings(group), ...disks.map(found => ({ ...found, href: hrefOf(group) }))]
}

function serviceFindings(group: GroupView): readonly Finding[] {
  if (group.isPlaced && !group.isMember) return spareFindings(group)
  if (group.replicas.length === 0) return []
  if (group.answering < group.majority) return [lostMajority(group)]
  if (group.leader?.status?.machine.isDataMissing === true) return [missingData(group)]
  const found = [...recoveryFindings(group), ...silentFindings(group), ...laggingFindings(group)]
  if (group.leader !== null) return found
  const text = `${titleOf(group)} ${hasOf(group)} no leader at the moment; an election takes about a second.`
  return [{ level: 'bad', text, href: hrefOf(group) }, ...found]
}

/** Null unless the group is silent and all its shards are still served elsewhere. */
function neverCame(group: GroupView, served: ReadonlySet<number>): readonly Finding[] | null {
  const { gid, answering, assigned } = group
  if (
    gid === 0 ||
    answering > 0 ||
    assigned.length === 0 ||
    !assigned.every(shard => served.has(shard))
  )
    return null
  const text = `${titleOf(group)} does not respond, so other groups still serve its ${plural(assigned.length, 'shard')}. Start it, correct its addresses, or remove it.`
  return [{ level: 'warn', text, href: hrefOf(group) }]
}

function recoveryFindings(group: GroupView): readonly Finding[] {
  const held = group.leader?.status?.machine.shards ?? []
  const whole = held.filter(({ phase }) => phase === 'serving' || phase === 'leaving')
  const suspended = whole.filter(one => one.isSuspended).length
  const lost = whole.filter(one => one.isLost && !one.isSuspended).length
  const texts = [
    lost > 0 &&
      `has lost the data of ${plural(lost, 'shard')}. Requests fail until you run shardctl reopen.`,
    suspended > 0 && `is not serving ${plural(suspended, 'shard')} until its recovery is complete.`,
  ]
  return texts.filter(Boolean).map(text => ({
    level: 'bad',
    text: `${titleOf(group)} ${text}`,
    recovery: recoveryOf(group),
    href: hrefOf(group),
  }))
}

function lostMajority(group: GroupView): Finding {
  const { gid, replicas, answering, assigned } = group
  const shards = plural(assigned.length, 'shard')
  const its = group.isPlaced ? `its ${shards}` : 'its keys'
  const loss = gid === 0 ? 'the configuration cannot be changed' : `${its} cannot be served`
  const count = `${answering} of ${replicas.length} replicas are up`
  const advice = `Start ${silentOf(group).join(', ')} again.`
  const text = `${titleOf(group)} ${hasOf(group)} lost quorum: ${count}, and ${loss}. ${advice}`
  return { level: 'bad', text, href: hrefOf(group), recovery: recoveryOf(group) }
}

function missingData(group: GroupView): Finding {
  const text =
    group.gid === 0
      ? 'The shardmasters have lost configurations and refuse changes. Mount their data directories, or rebuild them from the groups.'
      : `${titleOf(group)} restarted without its data and is not serving. Mount its current data directories, or let it continue with those it has.`
  return { level: 'bad', text, href: hrefOf(group), recovery: recoveryOf(group) }
}

function silentFindings(group: GroupView): readonly Finding[] {
  const { gid, voting, majority } = group
  const silent = silentOf(group)
  if (silent.length === 0) return []
  const who = gid === 0 ? 'them' : 'it'
  const margin = voting === majority ? `, leaving no margin: one more failure stops ${who}` : ''
  const verb = silent.length === 1 ? 'does' : 'do'
  const text = `${titleOf(group)}: ${silent.join(', ')} ${verb} not respond${margin}.`
  return [{ level: 'warn', text, href: hrefOf(group) }]
}

/** Slots behind the leader from which a replica is more of a weight than a help. */
const LAG_SLOTS = 1_000

function laggingFindings(group: GroupView): readonly Finding[] {
  const found: Finding[] = []
  const warn = (nodes: readonly NodeView[], what: string): void => {
    if (nodes.length === 0) return
    const names = nodes.map(({ name }) => name).join(', ')
    found.push({ level: 'warn', text: `${titleOf(group)}: ${names} ${what}`, href: hrefOf(group) })
  }
  const live = group.replicas.filter(answers)
  const leaders = live.filter(({ status }) => status?.role === 'leader')
  if (leaders.length > 1)
    warn(leaders, 'each claim to be the leader; the older one should step down.')
  const unready = live.filter(({ status }) => status?.isReady === false)
  if (group.leader !== null)
    warn(unready, 'is up but not ready: it has no leader or has not caught up.')
  const silent = group.leader?.status?.members.filter(isSilent) ?? []
  const unheard = live.filter(({ status }) =>
    silent.some(({ replica }) => replica === status?.replica),
  )
  warn(unheard, 'responds to the dashboard but not to its leader.')
  warn(live.filter(isUnkept), 'is far behind in flushing to its store on disk.')
  const strangers = live.filter(({ status }) => status?.role === 'stranger')
  warn(
    strangers,
    'is new or lost its disk; it is a learner and will be promoted once it has caught up.',
  )
  const decided = group.decided ?? 0
  const behind = live.filter(node => decided - appliedOf(node) > LAG_SLOTS)
  warn(behind, `is more than ${whole(LAG_SLOTS)} slots behind.`)
  return found
}

const SILENT_MICROS = 10_000_000

function isSilent({ silentMicros }: { readonly silentMicros: number | null }): boolean {
  return (silentMicros ?? 0) > SILENT_MICROS
}

/** Slots that are in memory and in the log alone. */
const UNKEPT_SLOTS = 100_000

function isUnkept({ status }: NodeView): boolean {
  return status !== null && status.slots.applied - status.slots.durable > UNKEPT_SLOTS
}

function silentOf({ replicas }: GroupView): readonly string[] {
  return replicas.filter(node => !answers(node)).map(node => node.name)
}

function titleOf({ name }: GroupView): string {
  return name === 'shardmasters' ? 'The shardmasters' : name.charAt(0).toUpperCase() + name.slice(1)
}

function hasOf({ gid }: GroupView): string {
  return gid === 0 ? 'have' : 'has'
}

function hrefOf({ gid }: GroupView): string {
  return `/groups/${gid}`
}

function recoveryOf({ gid }: GroupView): string {
  return `/groups/${gid}/recovery`
}

function spareFindings(group: GroupView): readonly Finding[] {
  const { held, answering, replicas, isSafeToStop, hasLeft } = group
  const note = (text: string, href: string): readonly Finding[] => [{ level: 'note', text, href }]
  if (answering === 0) return []
  const title = titleOf(group)
  if (isSafeToStop && hasLeft) {
    const names = replicas.map(({ name }) => name).join(', ')
    const text = `${title} has left and no longer holds any shards: it is safe to stop ${names}.`
    return note(text, hrefOf(group))
  }
  if (held.length > 0) {
    const shards = plural(held.length, 'shard')
    return note(`${title} has left and still holds ${shards}: do not stop it yet.`, hrefOf(group))
  }
  return note(`${title} is a spare and can join.`, '/reconfigure')
}

function shardFindings(config: ConfigView): readonly Finding[] {
  const lost = config.shards.flatMap((gid, shard) => (gid === 0 ? [shard] : []))
  if (lost.length === 0) return []
  const which = lost.length > 20 ? plural(lost.length, 'shard') : `shards ${ranges(lost)}`
  return [{ level: 'bad', text: `No group owns ${which}: add a group.`, href: '/reconfigure' }]
}
