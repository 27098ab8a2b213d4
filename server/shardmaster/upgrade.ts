// Decides when the cluster activates a newer cluster version (base/rules.ts). All replicas of all
// groups must support it. Then an operator can activate it, or it activates by itself after a delay
// during which a rollback is still possible. The shardmasters switch first, and notify the groups.
// A new cluster starts at the newest version (background-tasks.ts), and a new group at the one in
// force (shardkv/config/tracker.ts).

import type { Address, Sender } from '../base/contract.ts'
import { RULES_ASK_MS, UPGRADE_WAIT_MS } from '../base/limits.ts'
import type { MachineContext, MemberRules } from '../base/machine.ts'
import { RULES, type Rules } from '../base/rules.ts'
import type { ConfigHistory } from './config/history.ts'
import type { UpgradeMessage } from './message.ts'
import type { ShardmasterReply } from './operation.ts'
import type { GroupUpgrade, UpgradeView } from './upgrade-view.ts'

type Context = MachineContext<ShardmasterReply>
type Report = Extract<UpgradeMessage, { type: 'groupRules' }>

/** Why an operator's request to finish the upgrade is rejected. */
export type UpgradeRefusal = {
  readonly kind: 'bad-request' | 'conflict'
  readonly detail: string
}

/** The most replicas that a rejection names. */
const NAMED_MAX = 30
const NEVER = Number.POSITIVE_INFINITY

export class Upgrade {
  private readonly history: ConfigHistory
  /** The operator has disabled automatic activation. */
  private readonly isHeld: boolean
  /** Gid → the latest report of the group's leader. */
  private readonly reports = new Map<number, Report>()
  /** Since when all replicas support the newest version, µs. */
  private readyAt = NEVER
  /** When to check next whether all replicas support the newest version, µs. */
  private checkAt = NEVER

  constructor(history: ConfigHistory, isHeld: boolean) {
    this.history = history
    this.isHeld = isHeld
  }

  /** Starts over when leadership changes, since a new leader must collect all reports again. */
  onLeadership({ isLeader, now }: Context): void {
    this.reports.clear()
    this.readyAt = NEVER
    this.checkAt = isLeader ? now.micros : NEVER
  }

  onReport(from: Sender, report: Report, context: Context): void {
    const { self, leader, isLeader, rules } = context
    if (isLeader) this.reports.set(report.gid, report)
    else if (leader !== null && from.gid !== self.gid) {
      context.send([{ gid: self.gid, replica: leader }], report)
    }
    if (from.gid === self.gid) return
    // Shardmasters without a history may be running on an unmounted volume. They start at the
    // newest cluster version, and must not force it on existing groups.
    if (this.history.latestNum <= 0 && report.isNew !== true) return
    const { current, without } = rules
    const to = { gid: from.gid, replica: from.replica }
    context.send([to], { type: 'clusterRules', rules: current.number, without })
  }

  /** When `tick` is next due, in µs of the monotonic clock. */
  get wakeAt(): number {
    return this.checkAt
  }

  /**
   * Starts the delay once all replicas are ready, and activates the version when the delay ends.
   */
  tick(context: Context): void {
    const { rules, now } = context
    const { newest, without } = rules
    if (now.micros < this.checkAt) return
    const isOlder = rules.current.number < newest
    this.checkAt = isOlder ? now.micros + RULES_ASK_MS * 1000 : NEVER
    const isDue = isOlder && !this.isHeld
    if (!isDue || this.waitsFor(context, without).length > 0) {
      this.readyAt = NEVER
      return
    }
    this.readyAt = Math.min(this.readyAt, now.micros)
    if (now.micros >= this.beginsAt) rules.change({ rules: newest, without })
  }

  private get beginsAt(): number {
    return this.readyAt + UPGRADE_WAIT_MS * 1000
  }

  /** Activates the newest version at an operator's request. Null if the change was initiated. */
  finish(without: readonly Address[], context: Context): UpgradeRefusal | null {
    const unknownReplicas = this.unknownReplicas(without, context)
    if (unknownReplicas.length > 0) {
      return { kind: 'bad-request', detail: `there is no replica ${namesOf(unknownReplicas)}` }
    }
    const waitsFor = this.waitsFor(context, without)
    if (waitsFor.length > 0) {
      const why = 'these replicas are silent, or run a release that does not know the new rules'
      return { kind: 'conflict', detail: `${why}: ${namesOf(waitsFor)}` }
    }
    context.rules.change({ rules: context.rules.newest, without })
    return null
  }

  /**
   * The given replicas that belong to no known group. A group outside the configuration is known if
   * it reports, since it follows the cluster version too.
   */
  private unknownReplicas(replicas: readonly Address[], context: Context): readonly Address[] {
    const groups = this.groups(context)
    return replicas.filter(({ gid, replica }) => {
      // Scripts for releases up to 0.4.0 name removed replicas, for which those releases wait.
      if (this.history.latest?.groups[gid]?.[replica] !== undefined) return false
      const joined = groups.find(group => group.gid === gid)
      const members = joined?.members ?? this.reports.get(gid)?.members ?? []
      return !members.some(member => member.replica === replica)
    })
  }

  view(context: Context): UpgradeView {
    const { rules, now } = context
    const leftMicros = this.beginsAt - now.micros
    return {
      rules: rules.current.number,
      newest: rules.newest,
      groups: this.groups(context),
      waitsFor: this.waitsFor(context, rules.without),
      without: rules.without,
      isHeld: this.isHeld,
      startsInMs: leftMicros === NEVER ? null : Math.max(0, Math.round(leftMicros / 1000)),
    }
  }

  /**
   * Whether the shardmasters and all joined groups are known to be at a version with this feature.
   */
  isEverywhere(feature: keyof Rules, context: Context): boolean {
    return this.groups(context).every(
      ({ rules }) => rules !== null && RULES[rules]?.[feature] === true,
    )
  }

  /** Whether the cluster, or a group of it, is known to be below the newest version. */
  isUnderWay(context: Context): boolean {
    const { newest } = context.rules
    return this.groups(context).some(({ rules }) => rules !== null && rules < newest)
  }

  private groups(context: Context): readonly GroupUpgrade[] {
    const { rules } = context
    const own = { gid: 0, rules: rules.current.number, members: rules.members() }
    const { groups = {}, addresses = {} } = this.history.latest ?? {}
    const joined = Object.entries(groups).map(([name, servers]) => {
      const gid = Number(name)
      const { rules: known = null, members = [] } = this.reports.get(gid) ?? {}
      // `groups` keeps the address of a removed replica, which counts only while it still votes.
      const ids = [...servers.keys()].filter(
        id => addresses[name]?.[id] !== '' || members.some(({ replica }) => replica === id),
      )
      return { gid, rules: known, members: ids.map(id => memberAt(members, id)) }
    })
    return [own, ...joined]
  }

  private waitsFor(context: Context, without: readonly Address[]): readonly Address[] {
    const { newest } = context.rules
    return this.groups(context).flatMap(({ gid, members }) => {
      return members
        .filter(({ knows }) => (knows ?? -1) < newest)
        .map(({ replica }) => ({ gid, replica }))
        .filter(({ replica }) => !without.some(one => one.gid === gid && one.replica === replica))
    })
  }
}

function namesOf(replicas: readonly Address[]): string {
  const names = replicas.slice(0, NAMED_MAX).map(({ gid, replica }) => `${gid}/${replica}`)
  const more = replicas.length - names.length
  return `${names.join(', ')}${more === 0 ? '' : ` and ${more} more`}`
}

function memberAt(members: readonly MemberRules[], replica: number): MemberRules {
  const silent = { replica, knows: null, marked: 0 }
  return members.find(member => member.replica === replica) ?? silent
}
