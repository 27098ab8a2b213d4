// The replicated registry: its records with their indexes, its settings, and its history.
//
// Store, all values as JSON:
//   `ms` → the settings
//   `mr` + machine id → its record
//   `mh` + revision (16 decimal digits) → a history entry

import { assert, isStrict } from '../../base/assert.ts'
import type { Applied } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import {
  flag,
  list,
  mapping,
  nullable,
  object,
  optional,
  type Schema,
  uint,
} from '../../base/schema.ts'
import { prefixRange, type StoreReader, type StoreTransaction } from '../../base/store.ts'
import { BALANCER_OFF, type BalancerSettings, type OrderedDefrag } from '../balancer/settings.ts'
import type { Config } from '../config/config.ts'
import { fromJson, words } from '../config/schema.ts'
import { type BackupPlan, backupPlan } from './backup-schedule.ts'
import { barOn, withBars } from './bars.ts'
import { type Growth, growth } from './growth.ts'
import { endpointOf, type Place } from './ports.ts'
import {
  type Bar,
  bars,
  type MachineAddress,
  type MachineRecord,
  machineId,
  machineRecord,
  REPAIR_AFTER_MS,
  type Registry,
  type Service,
} from './registry.ts'
import { type HistoryEntry, historyEntry } from './step.ts'

export type Settings = Omit<Registry, 'machines'> & {
  /** Retired ids, oldest first. An id that was learned from an agent may have no record. */
  readonly retired: readonly string[]
  /** The highest revision among the retired records that were dropped. */
  readonly forgottenUpTo: number
  /** The revision with which the registry continued after it last lost data (merge.ts), or 0. */
  readonly continuedAt: number
  /** Ids that were readmitted since then, which agents may still list as retired. */
  readonly readmitted: readonly string[]
  /** Oldest first. Absent until the first change at cluster version 5. */
  readonly bars?: readonly Bar[]
  /** Absent until an operator first changes it. */
  readonly balancer?: BalancerSettings
  /** The revision of the last change of `balancer`, `repairAfterMs` or `backup` at cluster version 7. */
  readonly preferredAt?: number
  /** Oldest first. Absent until the balancer orders the first. */
  readonly defrags?: readonly OrderedDefrag[]
  /** Service → the ids of its machines after the first, in order. Absent below cluster version 5. */
  readonly juniors?: Readonly<Record<string, readonly string[]>>
  /** Absent below cluster version 7. */
  readonly growth?: Growth
  /** Absent until an operator schedules backups, and null once the schedule is removed. */
  readonly backup?: BackupPlan | null
  /** The id of the machine that runs the backup unless that is paused. It may have been retired. */
  readonly backupHost?: string
}

/** One change of the registry. */
export type Edit = {
  /** Records that are new or changed. `commit` sets their epoch and revision. */
  readonly records?: readonly MachineRecord[]
  readonly settings?: Partial<Settings>
  /** The machine whose agent has just confirmed its record (merge.ts). */
  readonly confirms?: string
  /** The configuration that goes with the change. */
  readonly config?: Config
}

/** What the history says about a change. */
export type Note = Pick<HistoryEntry, 'op' | 'purpose' | 'actor' | 'reason' | 'machine'>

type Commit = {
  readonly applied: Applied
  readonly transaction: StoreTransaction
  /** The epoch of the latest configuration. */
  readonly epoch: number
}

const SETTINGS = 'ms'
const RECORD = 'mr'
const HISTORY = 'mh'

const INITIAL: Settings = {
  revision: 0,
  repairAfterMs: REPAIR_AFTER_MS,
  pausedBy: null,
  lastGid: 0,
  retired: [],
  forgottenUpTo: 0,
  continuedAt: 0,
  readmitted: [],
}

const ids = list(machineId, Number.POSITIVE_INFINITY)
const settingsSchema = object<Settings>({
  revision: uint,
  repairAfterMs: uint,
  pausedBy: nullable(words),
  lastGid: uint,
  retired: ids,
  forgottenUpTo: uint,
  continuedAt: uint,
  readmitted: ids,
  bars: optional(bars),
  juniors: optional(mapping(/^[a-z]+$/, ids)),
  growth: optional(growth),
  backup: optional(nullable(backupPlan)),
  backupHost: optional(machineId),
  balancer: optional(object<BalancerSettings>({ isOn: flag, holdMs: uint })),
  preferredAt: optional(uint),
  defrags: optional(
    list(object<OrderedDefrag>({ gid: uint, replica: uint, at: uint }), Number.POSITIVE_INFINITY),
  ),
})

export class FleetState {
  settings = INITIAL
  /** The number of records that are not retired. */
  liveCount = 0
  private readonly byId = new Map<string, MachineRecord>()
  /** A name, an address or a service (`keysOf`) → the ids of the live records that have it. */
  private readonly index = new Map<string, Set<string>>()
  private retired = new Set<string>()
  /** Oldest first. */
  private history: HistoryEntry[] = []
  private snapshot: Registry | null = null

  get isEmpty(): boolean {
    return this.byId.size === 0
  }

  get balancer(): BalancerSettings {
    return this.settings.balancer ?? BALANCER_OFF
  }

  /** The whole registry. The same object is returned until something changes. */
  get registry(): Registry {
    const { revision, repairAfterMs, pausedBy, lastGid } = this.settings
    this.snapshot ??= {
      ...{ revision, repairAfterMs, pausedBy, lastGid },
      machines: [...this.byId.values()].sort(byId),
    }
    return this.snapshot
  }

  get(id: string): MachineRecord | undefined {
    return this.byId.get(id)
  }

  /** The machine's record, unless it is unknown or retired. */
  live(id: string): MachineRecord | undefined {
    const record = this.byId.get(id)
    return record?.state === 'retired' ? undefined : record
  }

  isRetired(id: string): boolean {
    return this.retired.has(id)
  }

  /** Machines that left before cluster version 5 are barred as far as their records are kept. */
  bars({ barredMachinesKept }: Rules): readonly Bar[] {
    if (barredMachinesKept === 0) return []
    const isOut = ({ state }: MachineRecord): boolean => state !== 'active'
    return this.settings.bars ?? withBars([], this.registry.machines.filter(isOut))
  }

  /** The bar that keeps this machine out while its id is unknown. */
  barOn(machine: Bar, rules: Rules): Bar | undefined {
    return barOn(machine, this.bars(rules), this.byId.values())
  }

  /** The live records with this name. There are several while a lost disk is being replaced. */
  named(name: string): readonly MachineRecord[] {
    return this.find(`name ${name}`)
  }

  /** The live records that have this name or this address. */
  alike(machine: MachineAddress): readonly MachineRecord[] {
    return this.find(`name ${machine.name}`, `address ${endpointOf(machine)}`)
  }

  /** The live records at this address. */
  at(place: Place): readonly MachineRecord[] {
    return this.find(`address ${endpointOf(place)}`)
  }

  /** The live machines whose replicas this one is to take over. */
  succeededBy(id: string): readonly MachineRecord[] {
    return this.find(`successor ${id}`)
  }

  /** The machines that run the service, the longest-serving first. */
  hostsOf(service: Service): readonly MachineRecord[] {
    const juniors = this.settings.juniors?.[service] ?? []
    const rank = ({ id }: MachineRecord): number => juniors.indexOf(id)
    return this.find(`service ${service}`).toSorted((one, other) => rank(one) - rank(other))
  }

  newestFirst(limit: number): readonly HistoryEntry[] {
    return this.history.slice(Math.max(0, this.history.length - limit)).reverse()
  }

  load(store: StoreReader): void {
    this.byId.clear()
    this.index.clear()
    this.liveCount = 0
    const stored = store.get(SETTINGS)
    this.adopt(stored === undefined ? INITIAL : decode(settingsSchema, stored))
    for (const [, bytes] of store.range(prefixRange(RECORD))) this.add(decode(machineRecord, bytes))
    this.history = [...store.range(prefixRange(HISTORY))].map(([, bytes]) =>
      decode(historyEntry, bytes),
    )
  }

  /** Applies an edit under the next revision. Returns its history entry, if it has a note. */
  commit(edit: Edit, note: Note | null, context: Commit): HistoryEntry | null {
    const { transaction, applied } = context
    const before = { ...this.settings, ...edit.settings, ...this.barsAfter(edit, applied.rules) }
    const revision = before.revision + 1
    if (isStrict)
      assert(revision > this.settings.revision, "the registry's revision rises", revision)
    let { retired } = before
    for (const record of edit.records ?? []) {
      const isRetired = record.state === 'retired'
      // A record that its agent has not confirmed since a loss keeps its age, so that a newer one
      // from the lost history still wins the merge.
      const isDoubtful = record.revision < before.continuedAt && record.id !== edit.confirms
      const epoch = Math.max(record.epoch, context.epoch)
      this.put(isDoubtful && !isRetired ? record : { ...record, epoch, revision }, transaction)
      if (isRetired !== retired.includes(record.id))
        retired = isRetired ? [...retired, record.id] : retired.filter(id => id !== record.id)
    }
    const settings = this.forgetRetired({ ...before, revision, retired }, context)
    this.adopt(settings)
    if (isStrict) this.assertIndexes()
    transaction.put(SETTINGS, encode(settings))
    if (note === null) return null
    const entry = { revision, slot: applied.slot, at: applied.wallMs, ...note }
    this.history.push(entry)
    transaction.put(historyKey(entry), encode(entry))
    const excess = Math.max(0, this.history.length - applied.rules.fleetHistoryKept)
    for (const old of this.history.splice(0, excess)) transaction.delete(historyKey(old))
    return entry
  }

  private assertIndexes(): void {
    let live = 0
    for (const record of this.byId.values()) {
      const isRetired = record.state === 'retired'
      assert(isRetired === this.retired.has(record.id), 'retired machines are listed')
      if (isRetired) continue
      live += 1
      assert(this.named(record.name).includes(record), 'a live machine is found by its name')
    }
    assert(live === this.liveCount, 'live machines are counted exactly', live)
  }

  /** Bars the machines that the edit takes out of service. */
  private barsAfter(edit: Edit, rules: Rules): Pick<Settings, 'bars'> {
    if (rules.barredMachinesKept === 0) return {}
    const { records = [], settings, confirms } = edit
    const entering = records.find(({ id }) => id === confirms && !this.byId.has(id))
    assert(!entering || !this.barOn(entering, rules), 'a barred machine is not admitted')
    const leaving = records.filter(
      ({ id, state }) => state !== 'active' && (this.byId.get(id)?.state ?? 'active') === 'active',
    )
    const all = withBars(settings?.bars ?? this.bars(rules), leaving)
    return { bars: all.slice(-rules.barredMachinesKept) }
  }

  /** Drops the oldest retired machines above the limit. */
  private forgetRetired(settings: Settings, { transaction, applied }: Commit): Settings {
    const kept = applied.rules.retiredMachinesKept
    let { forgottenUpTo } = settings
    for (const id of settings.retired.slice(0, -kept)) {
      const record = this.byId.get(id)
      if (record === undefined) continue
      forgottenUpTo = Math.max(forgottenUpTo, record.revision)
      this.byId.delete(id)
      transaction.delete(RECORD + id)
    }
    const [retired, readmitted] = [settings.retired.slice(-kept), settings.readmitted.slice(-kept)]
    return { ...settings, retired, readmitted, forgottenUpTo }
  }

  private adopt(settings: Settings): void {
    this.settings = settings
    this.retired = new Set(settings.retired)
    this.snapshot = null
  }

  private put(record: MachineRecord, transaction: StoreTransaction): void {
    const before = this.live(record.id)
    if (before !== undefined) {
      this.liveCount -= 1
      assert(this.liveCount >= 0, 'a live record was counted')
      for (const key of keysOf(before)) {
        const ids = this.index.get(key)
        ids?.delete(record.id)
        if (ids?.size === 0) this.index.delete(key)
      }
    }
    this.add(record)
    transaction.put(RECORD + record.id, encode(record))
  }

  private add(record: MachineRecord): void {
    this.byId.set(record.id, record)
    if (record.state === 'retired') return
    this.liveCount += 1
    for (const key of keysOf(record))
      this.index.set(key, (this.index.get(key) ?? new Set<string>()).add(record.id))
  }

  /** Ordered by id: the index's own order differs between a replica that restarted and others. */
  private find(...keys: readonly string[]): readonly MachineRecord[] {
    const ids = new Set(keys.flatMap(key => [...(this.index.get(key) ?? [])]))
    return [...ids].flatMap(id => this.byId.get(id) ?? []).sort(byId)
  }
}

function keysOf(record: MachineRecord): readonly string[] {
  const services = record.services.map(service => `service ${service}`)
  const successor = record.successor === null ? [] : [`successor ${record.successor}`]
  return [`name ${record.name}`, `address ${endpointOf(record)}`, ...services, ...successor]
}

function byId(one: MachineRecord, other: MachineRecord): number {
  return one.id < other.id ? -1 : 1
}

function historyKey({ revision }: HistoryEntry): string {
  return HISTORY + String(revision).padStart(16, '0')
}

function encode(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value))
}

function decode<T>(schema: Schema<T>, bytes: Uint8Array): T {
  return fromJson(schema, JSON.parse(Buffer.from(bytes).toString('utf8')))
}
