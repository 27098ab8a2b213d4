// The leader's response to an agent's report, and its soft state: which machines respond, and which
// agents report without being admitted. The cost of a report does not depend on their number.
//
//   retired, or elsewhere without --moved-from?      → refused
//   this start of the agent not verified yet?        → unverified, then refused, waiting or on
//   the shardmasters lack data?                      → waiting, or merge (merge.ts)
//   a volume that was mounted late?                  → waiting, and an action (returned-volume.ts)
//   a new id under a barred name or host (bars.ts)?  → waiting
//   at a new address, while the old one responds?    → waiting or refused, then relocate
//   a new id, while its predecessor may come back?   → waiting
//   otherwise                                        → admit it if it is new, then its orders

import type { Now } from '../../base/contract.ts'
import { periodText } from '../../base/duration.ts'
import type { Rules } from '../../base/rules.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import { predecessorsOf, relabel } from './admit.ts'
import { isSamePlace } from './agent-move.ts'
import type { FleetCommand, Relocation } from './command.ts'
import { APPLICANT_SILENT_MS, APPLICANTS_MAX } from './limits.ts'
import { isNewer, needsMerge, wasRetired } from './merge.ts'
import { endpointOf, urlAt } from './ports.ts'
import type { MachineRecord } from './registry.ts'
import { possibleMoves } from './relocation.ts'
import {
  type Contact,
  type MachineReport,
  REPORT_EVERY_MS,
  UNREACHED_STALE_MS,
  type Verification,
} from './report.ts'
import { actionOnReturn } from './returned-volume.ts'
import type { FleetState } from './state.ts'
import { type Applicant, MACHINE_SILENT_MS } from './view.ts'

type Rejection = { readonly type: 'waiting' | 'refused'; readonly reason: string }

export type Verdict =
  | Rejection
  | { readonly type: 'unverified' }
  /** The machine gets its orders, after `command` if there is one. */
  | { readonly type: 'accepted'; readonly command: FleetCommand | null }

export type Circumstances = {
  readonly now: Now
  readonly rules: Rules
  /** Why the shardmasters' history cannot be trusted; null if it can. */
  readonly doubt: string | null
  /** Whether the shardmasters were ever rebuilt. */
  readonly isRebuilt: boolean
}

type Application = Applicant & {
  /** Since when it has reported as a verified agent, µs; null if it is not verified. */
  readonly verifiedAt: number | null
  readonly at: number
}

/** `returnedAt`: when the machine, or one of its replicas, last began to respond. */
type TimedContact = Contact & { readonly returnedAt: number }

/** A report of the original may be under way for this long after it has stopped, µs. */
const LAST_REPORT_MICROS = 2 * REPORT_EVERY_MS * 1000

export class Admission {
  /** Machine id → its last report. Only verified agents have one. */
  readonly contacts = new Map<string, TimedContact>()
  /** Machine id → a recent, verified report from an address that its record did not have yet. */
  readonly arrivals = new Map<string, Contact>()
  /** Id and boot → an agent that is not admitted. Ordered by their last reports. */
  private readonly applications = new Map<string, Application>()
  /** Machine id → its move, which waits only for another machine to give up the address. */
  private readonly moves = new Map<string, Relocation & { readonly at: number }>()
  private readonly fleet: FleetState
  /** When leadership last changed, µs. */
  leadsSince = 0

  constructor(fleet: FleetState) {
    this.fleet = fleet
  }

  onLeadership(micros: number): void {
    this.contacts.clear()
    this.arrivals.clear()
    this.applications.clear()
    this.moves.clear()
    this.leadsSince = micros
  }

  onReport(report: MachineReport, verification: Verification | null, at: Circumstances): Verdict {
    const { micros } = at.now
    const { id, name, boot } = report
    const key = `${id} ${boot}`
    this.expire(micros)
    const before = this.applications.get(key)
    let verifiedAt = before?.verifiedAt ?? null
    let verdict: Verdict | null = this.objectionTo(report)
    if (verdict === null && verifiedAt === null && this.contacts.get(id)?.report.boot !== boot) {
      if (verification === null) return { type: 'unverified' }
      verdict = mismatchOf(report, verification, before)
    }
    if (verdict === null) {
      verifiedAt ??= micros
      verdict = this.consider(report, verifiedAt, at, before)
      const record = this.fleet.live(id)
      const isKnown =
        record === undefined ? verdict.type === 'accepted' : isSamePlace(record, report)
      if (isKnown) this.contacts.set(id, contactAfter(this.contacts.get(id), report, micros))
      if (isKnown) this.moves.delete(id)
      else if (record !== undefined) this.arrivals.set(id, { report, at: micros })
    }
    this.applications.delete(key)
    if (verdict.type === 'waiting' || verdict.type === 'refused') {
      const { type: state, reason } = verdict
      this.applications.set(key, { name, id, state, reason, verifiedAt, at: micros })
      this.expire(micros)
    }
    return verdict
  }

  /** The ms since the machine's last report, or since the election if there was none. */
  silentMs(id: string, micros: number): number {
    return Math.floor((micros - (this.contacts.get(id)?.at ?? this.leadsSince)) / 1000)
  }

  hasJustReturned(id: string, micros: number): boolean {
    return micros - (this.contacts.get(id)?.returnedAt ?? micros) < UNREACHED_STALE_MS * 1000
  }

  /** The applicants that are reporting now. */
  applicants(micros: number): readonly Applicant[] {
    return [...this.applications.values()]
      .filter(({ at }) => micros - at < MACHINE_SILENT_MS * 1000)
      .map(({ name, id, state, reason }) => ({ name, id, state, reason }))
  }

  /** Drops the contacts of retired machines, and of those whose admission has come to nothing. */
  prune(micros: number): void {
    for (const [id, { at }] of this.contacts) {
      const isOld = micros - at >= MACHINE_SILENT_MS * 1000
      if (this.fleet.isRetired(id) || (isOld && !this.fleet.live(id))) this.contacts.delete(id)
    }
    for (const [id, { at }] of this.arrivals)
      if (micros - at >= MACHINE_SILENT_MS * 1000) this.arrivals.delete(id)
  }

  private expire(micros: number): void {
    for (const [key, { at }] of this.applications) {
      const isSilent = micros - at >= APPLICANT_SILENT_MS * 1000
      if (!isSilent && this.applications.size <= APPLICANTS_MAX) return
      this.applications.delete(key)
    }
  }

  /** What can be held against a report without connecting to its address. */
  private objectionTo(report: MachineReport): Rejection | null {
    const { id, name, host, basePort } = report
    if (wasRetired(report, this.fleet) && actionOnReturn(report, this.fleet) === null) {
      // Only a machine whose record is still kept can come back with its data.
      const first = this.fleet.get(id) === undefined ? 'move its data folder away and ' : ''
      return refused(
        `machine ${name} (${id}) is retired: switch it off, or ${first}run shardctl machine readmit ${name} to let it join again`,
      )
    }
    // The dashboard has the highest port.
    if (parseBaseUrl(urlAt(report, 'dashboard')) === null) {
      return refused(
        `no machine can have the host ${host} with the base port ${basePort}: correct --host or --base-port`,
      )
    }
    // The agent's record is the newer one if the shardmasters have lost its move.
    const { record, movedFrom = [] } = report
    const stored = this.fleet.get(id)
    const known = stored === undefined || (record && isNewer(record, stored)) ? record : stored
    if (known === null || [report, ...movedFrom].some(one => isSamePlace(one, known))) return null
    return refused(
      `this is the data of machine ${known.name} at ${urlAt(known, 'agent')}. If that machine has moved there, erase this outdated copy. Otherwise restore that address, or move the data folder away to join as a new machine`,
    )
  }

  /** The verdict on an agent that responds at its address. */
  private consider(
    report: MachineReport,
    verifiedAt: number,
    at: Circumstances,
    before: Applicant | undefined,
  ): Verdict {
    const { fleet } = this
    const { id, name, host, basePort, zone, isFilled, firstStart, record, retired } = report
    const known = fleet.get(id)
    if (at.doubt !== null) return waiting(at.doubt)
    const action = actionOnReturn(report, fleet)
    if (action !== null) return accepted(action)
    const bar = known === undefined ? fleet.barOn(record ?? report, at.rules) : undefined
    if (bar !== undefined) {
      const subject =
        bar.name === name ? name : `${bar.name}, which had the name or the host of ${name},`
      return waiting(
        `machine ${subject} was taken out of the cluster: switch it off, or run shardctl machine readmit ${bar.name} to let it join`,
      )
    }
    // A replica of a joined group implies configurations, whose loss takes a rebuild to repair.
    // So does a shardmaster that was founded again.
    const isSeated = record?.replicas.some(
      ({ gid, founders }) => (gid === 0) !== (founders === null),
    )
    if (known === undefined && isSeated === true && !at.isRebuilt) {
      return waiting(
        `the shardmasters know nothing of machine ${name} and its replicas: run shardctl recover 0 if they have lost their data, or switch it off if it is from an earlier cluster`,
      )
    }
    if (known === undefined && fleet.liveCount >= at.rules.machinesMax) {
      return waiting(
        `the cluster has ${at.rules.machinesMax} machines, which is the limit: decommission one`,
      )
    }
    if (needsMerge(report, fleet)) {
      const preferences = at.rules.keepsPreferences && report.preferences
      const merge = { op: 'merge', id, record, retired, firstStart } as const
      return accepted({ ...merge, ...(preferences && { preferences }) })
    }
    if (known !== undefined && !isSamePlace(known, report)) {
      // A copy stays refused while its original is down.
      if (before?.state === 'refused') return refused(before.reason)
      return this.objectionToMove(known, verifiedAt, at) ?? this.move(report, known, at.now)
    }
    const machine = { name, host, basePort, zone, id, isFilled, firstStart }
    if (known !== undefined) {
      return accepted(relabel(known, machine, fleet) && { op: 'admit', machine, silent: [] })
    }
    const predecessors = predecessorsOf(machine, fleet)
    // A served machine offers to replace its own lost disk, without knowing whether it had one.
    if (firstStart?.replaces === name && predecessors.length === 0) {
      const newcomer = { ...machine, firstStart: { ...firstStart, replaces: null } }
      return accepted({ op: 'admit', machine: newcomer, silent: [] })
    }
    for (const predecessor of predecessors) {
      const reason = this.whyWait(report, predecessor, verifiedAt, at.now)
      if (reason !== null) return waiting(reason)
    }
    return accepted({ op: 'admit', machine, silent: predecessors.map(old => old.id) })
  }

  private objectionToMove(
    known: MachineRecord,
    verifiedAt: number,
    { now }: Circumstances,
  ): Rejection | null {
    const subject = `machine ${known.name} at ${urlAt(known, 'agent')}`
    if ((this.contacts.get(known.id)?.at ?? 0) > verifiedAt + LAST_REPORT_MICROS) {
      return refused(
        `${subject} still runs, and this is a copy of its data: stop the copy, or stop that machine and copy its data again`,
      )
    }
    if (this.silentMs(known.id, now.micros) >= MACHINE_SILENT_MS) return null
    return waiting(`the move is recorded once ${subject} has been silent for a few seconds`)
  }

  /** Moves the machine, together with those that wait for its address. */
  private move(report: MachineReport, known: MachineRecord, { micros }: Now): Verdict {
    const { id, name, host, basePort } = report
    const from = { host: known.host, basePort: known.basePort }
    this.moves.set(id, { id, from, to: { name, host, basePort }, at: micros })
    for (const [other, { at }] of this.moves)
      if (micros - at >= MACHINE_SILENT_MS * 1000) this.moves.delete(other)
    const wanted = Array.from(this.moves.values(), ({ at: _, ...move }) => move)
    const withDisks = wanted.flatMap(move => [move, ...this.formerDisksOf(move, micros)])
    const moves = possibleMoves(withDisks, this.fleet)
    if (moves.some(move => move.id === id)) return accepted({ op: 'relocate', id, moves })
    const [holder = known] = this.fleet.at(report)
    return waiting(
      `${urlAt(report, 'agent')} is the address of machine ${holder.name}: move that one too, decommission it, or choose another address`,
    )
  }

  /** Only the address links a machine to its former disks, so their records move with it. */
  private formerDisksOf(move: Relocation, micros: number): readonly Relocation[] {
    return this.fleet
      .at(move.from)
      .filter(({ id }) => !this.moves.has(id) && this.silentMs(id, micros) >= MACHINE_SILENT_MS)
      .map(({ id }) => ({ ...move, id }))
  }

  /** Why a new id must not follow this machine yet; null if it may. */
  private whyWait(report: MachineReport, old: MachineRecord, verifiedAt: number, now: Now) {
    const silentMs = this.silentMs(old.id, now.micros)
    const isElsewhere = endpointOf(old) !== endpointOf(report)
    if (report.firstStart?.replaces === old.name) {
      // At the same address, the verification has shown that the old agent is gone.
      if (!isElsewhere || silentMs >= MACHINE_SILENT_MS) return null
      return `machine ${old.name}, which ${report.name} is to replace, still responds: switch it off, or run shardctl machine decommission ${old.name}`
    }
    if (isElsewhere && silentMs < MACHINE_SILENT_MS) {
      return `the machine at ${urlAt(old, 'agent')} is called ${old.name} too: change --host`
    }
    const { repairAfterMs } = this.fleet.settings
    const waitedMs = Math.min(silentMs, (now.micros - verifiedAt) / 1000)
    const isDrained = now.wallMs < old.drainedUntil
    if (waitedMs >= repairAfterMs && !isDrained) return null
    const when = isDrained ? 'once its drain has ended' : `after ${periodText(repairAfterMs)}`
    return `machine ${old.name} has started without its data: check the mount of its data folder; ${when} it is admitted as empty, and its replicas are rebuilt`
  }
}

/** Why the probe of the report's address does not verify the agent; null if it does. */
function mismatchOf(
  report: MachineReport,
  verification: Verification,
  before: Applicant | undefined,
): Rejection | null {
  const url = urlAt(report, 'agent')
  if (verification.type === 'failed') {
    // A copy stays refused while its original is down.
    if (before?.state === 'refused') return refused(before.reason)
    return waiting(
      `the shardmasters cannot reach machine ${report.name} at ${url} (${verification.cause}): check --host, the firewall and the certificates`,
    )
  }
  const { id, boot, name } = verification
  if (id === report.id && boot === report.boot) return null
  return refused(
    id === report.id
      ? `machine ${name} is running at ${url}, and this is a copy of its folder: stop the copy`
      : `another machine responds at ${url} (${name}, ${id}): stop this one, or correct --host`,
  )
}

function waiting(reason: string): Rejection {
  return { type: 'waiting', reason }
}

function refused(reason: string): Rejection {
  return { type: 'refused', reason }
}

function accepted(command: FleetCommand | null): Verdict {
  return { type: 'accepted', command }
}

function contactAfter(
  before: TimedContact | undefined,
  report: MachineReport,
  at: number,
): TimedContact {
  if (before?.report.boot !== report.boot || at - before.at >= MACHINE_SILENT_MS * 1000)
    return { report, at, returnedAt: at }
  const responded = new Set(before.report.replicas.filter(one => one.observed).map(one => one.gid))
  const isSteady = report.replicas.every(one => !one.observed || responded.has(one.gid))
  return { report, at, returnedAt: isSteady ? before.returnedAt : at }
}
