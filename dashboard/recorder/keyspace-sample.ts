// The rows of keyspaces in a sample: one for each keyspace, and one for each method that it calls.

import type { ClientList } from '../../ops/cluster-state/clients.ts'
import { type ClientFigures, ClientMemory, figuresOf } from './client-sample.ts'

/** The nodes' lists by keyspace, and by `KEYSPACE/Method`. */
export type KeyspaceLists = Readonly<Record<'keyspaces' | 'methods', ClientList>>

const KEYSPACES_MAX = 100
/** The rows of keyspaces and methods together. */
export const KEYSPACE_ROWS_MAX = 500

export class KeyspaceMemory {
  /** Name → figures, as of the last reading. */
  latest: { readonly at: number; readonly rows: ReadonlyMap<string, ClientFigures> } | null = null
  private readonly active = new ClientMemory()

  /** Active keyspaces get their places as clients do, and idle ones the rest. */
  note({ keyspaces, methods }: KeyspaceLists, at: number): void {
    this.active.note(keyspaces, at)
    const rows = new Map(this.active.figures(keyspaces))
    for (const one of keyspaces.clients)
      if (rows.size < KEYSPACES_MAX) rows.set(one.name, figuresOf(one))
    for (const one of methods.clients) {
      const figures = figuresOf(one)
      const isActive = figures.requests + figures.failed > 0
      if (isActive && rows.size < KEYSPACE_ROWS_MAX && rows.has(ownerOf(one.name)))
        rows.set(one.name, figures)
    }
    this.latest = this.active.latest && { at, rows }
  }
}

/** The keyspace of a method's row. Any other row is its own owner. */
function ownerOf(name: string): string {
  return name.split('/')[0] ?? name
}
