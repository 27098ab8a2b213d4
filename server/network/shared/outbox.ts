// Decides when the queued frames of a process are written, so that those of all its replicas share
// one system call per connection.

/** A channel or link with queued frames. `isFlushDue` belongs to the outbox. */
export type Flushable = { isFlushDue: boolean; flush(): void }
type Writable = { write(): void }

export class Outbox {
  private readonly routes: Flushable[] = []
  private readonly connections: Writable[] = []
  private isTickFlushDue = false
  private isTurnFlushDue = false
  private isFlushing = false

  /** The caller must see to a flush. */
  addRoute(route: Flushable): void {
    if (!route.isFlushDue) this.routes.push(route)
    route.isFlushDue = true
  }

  addConnection(connection: Writable): void {
    this.connections.push(connection)
    if (!this.isFlushing) this.flushAfterTick()
  }

  readonly flush = (): void => {
    const { routes, connections } = this
    this.isFlushing = true
    for (let route = routes.shift(); route !== undefined; route = routes.shift()) {
      route.isFlushDue = false
      route.flush()
    }
    this.isFlushing = false
    while (connections.length > 0) connections.shift()?.write()
  }

  flushAfterTick(): void {
    if (!this.isTickFlushDue) process.nextTick(this.onTickEnd)
    this.isTickFlushDue = true
  }

  /** For calls, so that those from many client sockets share a write. */
  flushAfterTurn(): void {
    if (!this.isTurnFlushDue) setImmediate(this.onTurnEnd)
    this.isTurnFlushDue = true
  }

  private readonly onTickEnd = (): void => {
    this.isTickFlushDue = false
    this.flush()
  }

  private readonly onTurnEnd = (): void => {
    this.isTurnFlushDue = false
    this.flush()
  }
}
