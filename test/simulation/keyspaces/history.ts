// The revisions of one keyspace, as replicas apply them. They are only a proposed order: the checker
// has the model explain each. A recovery or a restore forks the history, so it is a tree, and the
// revision after a gap has the last one that was kept as its parent.

import type { KeyValue } from '../../../server/etcd/wire/messages.ts'
import { ChangeCursor } from '../../../server/shardkv/keyspaces/change-cursor.ts'
import { type Header, raiseFloor } from '../../../server/shardkv/keyspaces/header.ts'
import type { Rows } from '../../../server/shardkv/keyspaces/rows.ts'
import { Violation } from '../world.ts'
import { apply, type Keys, textOf } from './model.ts'

export type Revision = {
  readonly number: number
  readonly parent: Revision | null
  /** Empty for the first revision, and for one that ends a gap. */
  readonly changes: readonly KeyValue[]
  readonly keys: Keys
  /** When a replica first had it, µs. */
  readonly at: number
}

/** The time in µs and the counters of a seed, which go on across a restore into another world. */
export type Stage = { now(): number; count(name: string): void }

export class History {
  readonly revisions = new Map<number, Revision>()
  /** The highest that any replica has had. */
  compacted = -1
  /** The highest revision that ends a gap; null if there is none. */
  gap: Revision | null = null
  private readonly id: number
  private readonly stage: Stage

  constructor(id: number, stage: Stage) {
    this.id = id
    this.stage = stage
    this.revisions.set(1, { number: 1, parent: null, changes: [], keys: new Map(), at: 0 })
  }

  check(condition: boolean, claim: string, detail = (): string => ''): asserts condition {
    if (condition) return
    throw new Violation(`${claim} (keyspace ${this.id}, ${this.stage.now()} µs) ${detail()}`)
  }

  get(number: number): Revision {
    const revision = this.revisions.get(number)
    this.check(revision !== undefined, `a replica has had revision ${number}`)
    return revision
  }

  /** The revision and its ancestors. */
  lineOf(last: Revision): Set<Revision> {
    const line = new Set<Revision>()
    for (let one: Revision | null = last; one !== null; one = one.parent) line.add(one)
    return line
  }

  /** Takes a replica's revisions after `seen`. `epoch` is the one that its next read would apply. */
  observe(rows: Rows, header: Header, epoch: number, seen: number): void {
    const first = Math.max(seen + 1, header.sweptTo, 2)
    const { lastKept, resumed, revision } = header
    // What lies before an earlier gap was observed then.
    let from = lastKept + 1
    while (from > first && this.changesOf(rows, from - 1).length > 0) from -= 1
    for (let number = from; number <= lastKept; number++) this.addChanges(rows, number)
    if (resumed >= first) this.add(resumed, lastKept, [])
    for (let number = Math.max(first, resumed + 1); number <= revision; number++)
      this.addChanges(rows, number)
    const raised = { ...header }
    if (header.deletion === null) raiseFloor(raised, epoch)
    if (raised.revision !== revision) this.add(raised.revision, raised.lastKept, [])
    this.compacted = Math.max(this.compacted, raised.compacted)
  }

  private addChanges(rows: Rows, number: number): void {
    const changes = this.changesOf(rows, number)
    this.check(changes.length > 0, `revision ${number} has its changes`)
    this.add(number, number - 1, changes)
  }

  private changesOf(rows: Rows, revision: number): KeyValue[] {
    const changes: KeyValue[] = []
    for (const cursor = new ChangeCursor(rows, { revision, sub: 0 }, revision); cursor.next();) {
      const { key, value, version, lease, createRevision: create_revision } = cursor.change
      changes.push({ key, value, version, lease, create_revision, mod_revision: revision })
    }
    return changes
  }

  private add(number: number, after: number, changes: readonly KeyValue[]): void {
    const known = this.revisions.get(number)
    if (known !== undefined) {
      const before = `${known.parent?.number} ${textOf(known.changes)}`
      const now = `${after} ${textOf(changes)}`
      return this.check(
        before === now,
        `revision ${number} is issued once`,
        () => `${before}; ${now}`,
      )
    }
    const parent = this.get(after)
    const keys = apply(new Map(parent.keys), changes)
    const revision = { number, parent, changes, keys, at: this.stage.now() }
    this.revisions.set(number, revision)
    this.stage.count(changes.length > 0 ? 'keyspace: revision' : 'keyspace: gap')
    if (changes.length === 0 && number > (this.gap?.number ?? 0)) this.gap = revision
  }
}
