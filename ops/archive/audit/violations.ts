// The list of violations. A violation stays open, and collects further occurrences, until an
// operator acknowledges it. The next occurrence then opens a new violation.

import * as z from 'zod'
import { type Check, type Violation, violation } from './report.ts'

/**
 * The most violations kept per check. The limit is per check so that a flood of one kind hides no
 * other.
 */
export const VIOLATIONS_MAX = 50

/** Occurrences with the same check and subject are one violation. */
export type Occurrence = Pick<Violation, 'check' | 'summary' | 'evidence'> & {
  readonly subject: string
}

export const savedViolations = z.object({
  list: z.array(violation.extend({ subject: z.string() })),
  lastId: z.number(),
  omitted: z.number(),
})

export type SavedViolation = z.infer<typeof savedViolations>['list'][number]

export class Violations {
  readonly state: z.infer<typeof savedViolations>

  constructor(saved?: z.infer<typeof savedViolations>) {
    this.state = saved ?? { list: [], lastId: 0, omitted: 0 }
  }

  /** Records an occurrence. Returns the violation if this opens a new one, otherwise null. */
  add(occurrence: Occurrence, nowMs: number): Violation | null {
    const { state } = this
    const alike = state.list.filter(({ check }) => check === occurrence.check)
    const open = alike.find(one => one.subject === occurrence.subject && isOpen(one))
    if (open !== undefined) {
      open.occurrences += 1
      open.lastAt = nowMs
      return null
    }
    if (alike.length >= VIOLATIONS_MAX) {
      const closed = alike.find(one => !isOpen(one))
      if (closed === undefined) {
        state.omitted += 1
        return null
      }
      state.list.splice(state.list.indexOf(closed), 1)
    }
    state.lastId += 1
    const times = { firstAt: nowMs, lastAt: nowMs, occurrences: 1 }
    const added = { id: state.lastId, ...occurrence, ...times, acknowledged: null }
    state.list.push(added)
    return added
  }

  /** Acknowledges a violation; repeating that changes nothing. Returns null for an unknown id. */
  acknowledge(id: number, by: string, at: number): Violation | null {
    const found = this.state.list.find(one => one.id === id)
    if (found === undefined) return null
    found.acknowledged ??= { at, by }
    return violation.parse(found)
  }

  /** Takes over another archive's violation or its acknowledgement. Returns whether it was news. */
  adopt(theirs: SavedViolation): boolean {
    const { state } = this
    const alike = state.list.filter(({ check }) => check === theirs.check)
    const own = alike.find(one => identityOf(one) === identityOf(theirs))
    if (own !== undefined) {
      const isNews = isOpen(own) && !isOpen(theirs)
      own.acknowledged ??= theirs.acknowledged
      own.occurrences = Math.max(own.occurrences, theirs.occurrences)
      own.lastAt = Math.max(own.lastAt, theirs.lastAt)
      return isNews
    }
    if (alike.length >= VIOLATIONS_MAX) {
      const closed = alike.find(one => !isOpen(one))
      if (closed === undefined || !isOpen(theirs)) return false
      state.list.splice(state.list.indexOf(closed), 1)
    }
    state.lastId = Math.max(state.lastId + 1, theirs.id)
    state.list.push({ ...theirs, id: state.lastId })
    return true
  }

  countOpen(check: Check): number {
    return this.state.list.filter(one => one.check === check && isOpen(one)).length
  }

  report(): Violation[] {
    const list = this.state.list.map(({ subject: _, ...one }) => one)
    return list.sort((a, b) => Number(isOpen(b)) - Number(isOpen(a)) || b.id - a.id)
  }
}

/** Equal for the copies of one violation in two archives. */
export function identityOf({ check, firstAt, summary }: Violation): string {
  return `${check} ${firstAt} ${summary}`
}

export function isOpen({ acknowledged }: Violation): boolean {
  return acknowledged === null
}

export function groupName(gid: number): string {
  return gid === 0 ? 'the shardmasters' : `group ${gid}`
}
