// A client that gives its keys another TTL with each write: by touch, by put and in transactions. Watches do not show a
// touch, and versions do not count it, but a backup must have the latest.

import { LEASE, LEASE_UNIT_MS } from '../../lab/history/backups.ts'
import type { Operation } from '../../lab/history/history.ts'
import type { Random } from '../../support/random.ts'
import type { Clerk, Ended } from '../clerk.ts'
import type { World } from '../world.ts'

const KEYS = ['a/l', 'b/l', 'd/l']
const PAUSE_MICROS_MAX = 150_000
const condition = { type: 'none' } as const

/** Until `until`, µs. Returns the history that it fills. */
export function renewLeases(
  world: World,
  random: Random,
  clerk: Clerk,
  until: number,
): Operation[] {
  const history: Operation[] = []
  const renew = (units: number): void => {
    if (world.now >= until) return
    const calledAt = world.now
    const keys = random.shuffled(KEYS).slice(0, random.pick([1, 1, 2, 3]))
    const action = { op: 'put', value: String(units), condition } as const
    const done = (ended: Ended | null): void => {
      const outcome = ended && ({ type: 'ok', value: '', version: 0 } as const)
      const returnedAt = ended === null ? Number.POSITIVE_INFINITY : world.now
      for (const key of ended === null || ended.type === 'ok' ? keys : []) {
        history.push({ client: clerk.name, key, action, calledAt, returnedAt, outcome })
      }
      world.after(random.between(1, PAUSE_MICROS_MAX), () => renew(units + 1))
    }
    const ttlMs = units * LEASE_UNIT_MS
    const write = { op: 'put', value: Buffer.from(LEASE), ttlMs } as const
    const items = keys.map(key => ({ key, condition, write }))
    const touches = items.map(item => ({ ...item, write: { op: 'touch', ttlMs } as const }))
    if (keys.length > 1) clerk.change(units % 2 === 0 ? touches : items, done)
    else
      clerk.write(
        { ...items[0]!, write: random.chance(0.8) ? { op: 'touch', ttlMs } : write },
        done,
      )
  }
  renew(1)
  return history
}
