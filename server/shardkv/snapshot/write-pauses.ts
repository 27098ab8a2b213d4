// Holds back the writes of keys that a snapshot read wants to see at rest. Only the read's progress
// depends on this: reader.ts checks that nothing changed.
//
// A write waits only for the pauses that were running when it arrived, and no pause is ever
// extended. So readers that overlap, or die, delay a write by one pause at most. A reader in turn
// is disturbed only by the writes that arrived before its pause.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { LOCK_WAITS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Write } from '../kv/operation.ts'
import type { ShardkvReply } from '../wire/reply.ts'

type Context = MachineContext<ShardkvReply>
type Resume = (context: Context) => void
type KeyWrite = { readonly key: ByteString; readonly write: Write | null }

/** The keys of a pause. `hasExpired` is set once one of them has expired during the read. */
type Scope = { readonly keys: { has(key: ByteString): boolean }; readonly hasExpired: boolean }

type Pause = {
  readonly scope: Scope
  readonly since: number
  readonly until: number
  /** In order of arrival. */
  readonly held: { pauses: number; readonly resume: Resume }[]
}

/** Whether a snapshot would show the write. A touch keeps the value and the version. */
export function changesValue({ write }: KeyWrite): boolean {
  return write !== null && write.op !== 'touch'
}

export class WritePauses {
  /** By reader. */
  private readonly pauses = new Map<string, Pause>()
  private heldCount = 0

  get wakeAt(): number {
    let earliest = Number.POSITIVE_INFINITY
    if (this.isIdle) return earliest
    for (const { until } of this.pauses.values()) earliest = Math.min(earliest, until)
    return earliest
  }

  get isIdle(): boolean {
    return this.pauses.size === 0
  }

  begin(reader: string, scope: Scope, pauseMs: number, { now: { micros } }: Context): void {
    if (this.pauses.has(reader)) return
    this.pauses.set(reader, { scope, since: micros, until: micros + pauseMs * 1000, held: [] })
  }

  /** Returns true if the writes must wait. `resume` is then called once, also on a former leader. */
  holds(writes: readonly KeyWrite[], resume: Resume): boolean {
    return this.hold(
      ({ keys }) => writes.some(one => changesValue(one) && keys.has(one.key)),
      resume,
    )
  }

  /** Like `holds`, for the command that deletes expired keys, which does not name them. */
  holdsExpiry(resume: Resume): boolean {
    return this.hold(({ hasExpired }) => hasExpired, resume)
  }

  private hold(isAffected: (scope: Scope) => boolean, resume: Resume): boolean {
    if (this.isIdle || this.heldCount >= LOCK_WAITS_MAX) return false
    const pauses = [...this.pauses.values()].filter(({ scope }) => isAffected(scope))
    if (pauses.length === 0) return false
    const write = { pauses: pauses.length, resume }
    for (const { held } of pauses) held.push(write)
    this.heldCount += 1
    return true
  }

  end(reader: string, context: Context): void {
    const pause = this.pauses.get(reader)
    if (pause === undefined) return
    this.pauses.delete(reader)
    const micros = context.now.micros - pause.since
    context.event({ type: 'writesPaused', micros, writes: pause.held.length })
    for (const write of pause.held) {
      write.pauses -= 1
      if (write.pauses > 0) continue
      this.heldCount -= 1
      assert(write.pauses === 0 && this.heldCount >= 0, 'a held write is resumed once')
      write.resume(context)
    }
  }

  endAll(context: Context): void {
    for (const reader of this.pauses.keys()) this.end(reader, context)
  }

  tick(context: Context): void {
    for (const [reader, { until }] of this.pauses) {
      if (context.now.micros >= until) this.end(reader, context)
    }
  }
}
