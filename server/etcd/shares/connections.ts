// The connections of a front. When there are too many, one of whoever has the most is closed, so a
// program that leaks connections locks nobody else out.

import type { Socket } from 'node:net'
import { CONNECTIONS_MAX } from '../../base/limits.ts'
import type { Connection } from '../access.ts'

type Closable = Pick<Socket, 'destroy'>
type Open = readonly [Closable, Connection]

/** Connections that have yet to show credentials are closed first, once they exceed this share. */
const ANONYMOUS_SHARE = 0.1
/** What TLS and HTTP/2 keep for a connection. */
export const CONNECTION_BYTES = 96 * 1024
const WRITE_BYTES_MAX = 4 * 1024 * 1024

export class Connections {
  /** The oldest comes first. */
  readonly open = new Map<Closable, Connection>()
  readonly max: number
  private readonly bytesMax: number

  /** `bytesMax` is their part of the front's memory. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
    this.max = Math.min(CONNECTIONS_MAX, Math.floor(bytesMax / CONNECTION_BYTES))
  }

  /** The largest write. The more connections there are, the less each may keep. */
  get writeBytesMax(): number {
    return Math.min(WRITE_BYTES_MAX, Math.floor(this.bytesMax / (2 * this.open.size)))
  }

  /** Returns the connection that it has closed to make room, if any. */
  add(socket: Closable, connection: Connection): Connection | null {
    const [victim, closed = null] = (this.open.size >= this.max && this.victim()) || []
    if (victim !== undefined) {
      this.open.delete(victim)
      victim.destroy()
    }
    this.open.set(socket, connection)
    return closed
  }

  /** The keyspace that has over half of all the room. */
  get hog(): string | undefined {
    if (this.open.size <= this.max / 2) return undefined
    const most = largest([...this.open], ({ owner }) => owner?.keyspace.id)
    return most.length > this.max / 2 ? most[0]?.[1].owner?.keyspace.name : undefined
  }

  /** The holder's oldest idle connection, or else its newest: old streams renew the leases in use. */
  private victim(): Open | undefined {
    const all = [...this.open]
    const anonymous = all.filter(([, { owner }]) => owner === null)
    const ofKeyspace = largest(all, ({ owner }) => owner?.keyspace.id)
    const isFlood = anonymous.length > ANONYMOUS_SHARE * this.max
    const some = isFlood ? anonymous : largest(ofKeyspace, ({ owner }) => owner?.hash)
    return some.find(([, { open }]) => open === 0) ?? some.at(-1)
  }
}

function largest(all: readonly Open[], keyOf: (one: Connection) => unknown): readonly Open[] {
  const groups = Map.groupBy(all, ([, connection]) => keyOf(connection)).values()
  return groups.reduce((most, group) => (group.length > most.length ? group : most), [] as Open[])
}
