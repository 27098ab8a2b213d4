// What clients were promised, against what they read later. Each key is written once and deleted at most once, so no
// later write can hide a lost one. A loss is a violation unless a preview named it.

import { Violation, type World } from '../world.ts'

const NEVER = Number.POSITIVE_INFINITY
/** µs of the world that pass at least in one ms of any clock. */
const MS_AT_LEAST = 650

/** A put or a delete. */
export type Effect = {
  readonly calledAt: number
  /** When a client first knew that it had happened. */
  knownAt: number
  /** A preview has named it as possibly lost. */
  mayBeLost: boolean
  /** The version that it got; null until a client has seen that. */
  version: number | null
}

export type Entry = {
  readonly key: string
  readonly shard: number
  readonly ttlMs: number | undefined
  readonly put: Effect
  deletion: Effect | null
  /** All entries of its transaction, the coordinator's first. */
  readonly together: readonly Entry[]
}

/** Whether the copy that goes on has applied the entry's put, or its delete. */
type SurvivorHas = (entry: Entry, effect: Effect) => boolean

type Issued = { readonly write: string; readonly at: number }

export class Ledger {
  readonly entries: Entry[] = []
  private readonly world: World
  /** shard → version → the write that got it. */
  private readonly versions = new Map<number, Map<number, Issued>>()

  /** Reading one of these does not prove that its transaction committed. */
  private readonly revivable = new Set<Entry>()

  constructor(world: World) {
    this.world = world
  }

  /** New keys that one request writes. */
  begin(keys: readonly Pick<Entry, 'key' | 'shard' | 'ttlMs'>[]): readonly Entry[] {
    const together: Entry[] = []
    for (const key of keys.toSorted((one, other) => one.shard - other.shard)) {
      together.push({ ...key, put: this.newEffect(), deletion: null, together })
    }
    this.entries.push(...together)
    return together
  }

  newEffect(): Effect {
    return { calledAt: this.world.now, knownAt: NEVER, mayBeLost: false, version: null }
  }

  confirm(effect: Effect): void {
    effect.knownAt = Math.min(effect.knownAt, this.world.now)
  }

  /** A version is issued once, and is above all that were known when its write was called. */
  onVersion({ shard, key, put }: Entry, effect: Effect, version: number): void {
    const write = `${effect === put ? 'put' : 'delete'} of ${key}`
    effect.version = version
    const issued = this.versions.get(shard) ?? new Map<number, Issued>()
    this.versions.set(shard, issued)
    const known = issued.get(version)
    if (known?.write === write) return
    if (known !== undefined) {
      throw new Violation(
        `version ${version} of shard ${shard} is issued twice: ${known.write}, ${write}`,
      )
    }
    for (const [earlier, { at }] of issued) {
      if (earlier < version || at >= effect.calledAt) continue
      throw new Violation(`versions of shard ${shard} fall from ${earlier} to ${version}: ${write}`)
    }
    issued.set(version, { write, at: this.world.now })
  }

  /** A linearizable read. `version` null: the key is absent. */
  onRead(entry: Entry, calledAt: number, version: number | null): void {
    const { key, shard, put, deletion, ttlMs = NEVER } = entry
    if (version !== null) {
      for (const part of this.revivable.has(entry) ? [entry] : entry.together)
        this.confirm(part.put)
      this.onVersion(entry, put, version)
    }
    const mayBeGone = deletion !== null || this.world.now >= put.calledAt + ttlMs * MS_AT_LEAST
    if (version === null && mayBeGone) return
    const missing = version === null ? put : deletion
    if (missing === null || missing.knownAt >= calledAt) return
    if (missing.mayBeLost) return this.world.count('outcome: a read missed a write, as previewed')
    const what = `${missing === put ? 'put' : 'delete'} of ${key} in shard ${shard}`
    const shards = entry.together.map(part => part.shard)
    throw new Violation(
      `lost without a preview: ${what} (of [${shards}]), known since ${missing.knownAt} µs`,
    )
  }

  /** The survivor applies its undecided slots. A commit among them may be one that a dropped coordinator aborted. */
  allowRevival({ kept, dropped }, survivorHas: SurvivorHas): void {
    for (const entry of this.entries) {
      const isSplit = kept.includes(entry.shard) && dropped.includes(entry.together[0].shard)
      if (isSplit && entry.put.knownAt === NEVER && !survivorHas(entry, entry.put))
        this.revivable.add(entry)
    }
  }

  /**
   * A preview has said that these shards lose what the survivor lacks, or everything if there is no survivor. Their
   * transactions may then be incomplete in other shards: the decision can be among what is lost.
   */
  allowLoss(shards: readonly number[], survivorHas: SurvivorHas = () => false): void {
    for (const entry of this.entries) {
      if (!shards.includes(entry.shard)) continue
      const { deletion } = entry
      if (deletion !== null && !survivorHas(entry, deletion)) deletion.mayBeLost = true
      if (survivorHas(entry, entry.put)) continue
      const affected = entry.together[0] === entry ? entry.together : [entry]
      for (const { put } of affected) put.mayBeLost = true
    }
  }
}
