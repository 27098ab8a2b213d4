// The tenants that have lately taken more than their share of something, for the finding that names them.

/** `thread` is a front's, and `leader` the thread of a group's leader. */
export const RESOURCES = ['memory', 'watchers', 'connections', 'thread', 'leader', 'disk'] as const
export type Resource = (typeof RESOURCES)[number]

export type Tenant = { readonly kind: 'keyspace' | 'token'; readonly name: string }
export type ExcessRow = Tenant & { readonly resource: Resource; readonly seconds: number }

export const EXCESS_WINDOW_SECONDS = 15

export class Excesses {
  private readonly rows = new Map<string, Tenant & { resource: Resource; times: Set<number> }>()

  note({ kind, name }: Tenant, resource: Resource, nowMs: number = performance.now()): void {
    const create = () => ({ kind, name, resource, times: new Set<number>() })
    const { times } = this.rows.getOrInsertComputed(`${kind} ${name} ${resource}`, create)
    times.add(Math.floor(nowMs / 1000))
    if (times.size > 2 * EXCESS_WINDOW_SECONDS) this.forgetOld(nowMs)
  }

  /** `seconds` counts those of the window in which the excess was noted. */
  recent(nowMs: number = performance.now()): readonly ExcessRow[] {
    this.forgetOld(nowMs)
    return [...this.rows.values()].map(({ times, ...row }) => ({ ...row, seconds: times.size }))
  }

  private forgetOld(nowMs: number): void {
    for (const [id, { times }] of this.rows) {
      for (const second of times)
        if (second < nowMs / 1000 - EXCESS_WINDOW_SECONDS) times.delete(second)
      if (times.size === 0) this.rows.delete(id)
    }
  }
}
