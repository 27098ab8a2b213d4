// Freezes one of several nodes in this process, as SIGSTOP would: its timers wait, and its sockets
// neither read nor write, while the kernel still accepts connections and bytes for it. Timers and
// sockets belong to the node in whose asynchronous context they were made.

import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import { syncBuiltinESMExports } from 'node:module'
import promises from 'node:timers/promises'

const owners = new AsyncLocalStorage<Freezer>()
let isInstalled = false

export class Freezer {
  private isFrozen = false
  private readonly sockets = new Set()
  /** What is to happen at the thaw, in order. */
  private readonly held: (() => void)[] = []

  /** Whatever `work` starts belongs to this freezer. */
  run<Result>(work: () => Result): Result {
    if (!isInstalled) install()
    return owners.run(this, work)
  }

  freeze(): void {
    if (this.isFrozen) return
    this.isFrozen = true
    for (const socket of this.sockets) this.hold(socket)
  }

  thaw(): void {
    this.isFrozen = false
    for (const resume of this.held.splice(0)) this.run(resume)
  }

  whenThawed(work: () => void): void {
    if (this.isFrozen) this.held.push(work)
    else work()
  }

  adopt(socket): void {
    this.sockets.add(socket)
    socket.once('close', () => this.sockets.delete(socket))
    if (this.isFrozen) this.hold(socket)
  }

  /** `pause` would not do: Node's HTTP parser reads from the handle, and resumes it at will. */
  private hold(socket): void {
    socket.cork()
    this.held.push(() => socket.uncork())
    const handle = socket._handle
    if (!handle) return
    handle.readStop()
    handle.readStart = () => 0
    this.held.push(() => {
      delete handle.readStart
      if (socket._handle === handle && handle.reading) handle.readStart()
    })
  }
}

function install(): void {
  isInstalled = true
  for (const channel of ['net.client.socket', 'net.server.socket']) {
    subscribe(channel, ({ socket }) => owners.getStore()?.adopt(socket))
  }
  gate('setTimeout', 'clearTimeout')
  gate('setInterval', 'clearInterval')
  gate('setImmediate', 'clearImmediate')
  const sleep = promises.setTimeout
  promises.setTimeout = async (...parts) => {
    const value = await sleep(...parts)
    const owner = owners.getStore()
    if (owner !== undefined) await new Promise(resume => owner.whenThawed(resume))
    return value
  }
  syncBuiltinESMExports()
}

/** A timer that is due while its owner is frozen fires once at the thaw, unless it is cleared. */
function gate(setName: string, clearName: string): void {
  const [set, clear] = [globalThis[setName], globalThis[clearName]]
  const due = new WeakSet()
  globalThis[setName] = (callback, ...rest) => {
    const owner = owners.getStore()
    if (owner === undefined) return set(callback, ...rest)
    const onTime = (...parts) => {
      if (due.has(timer)) return
      due.add(timer)
      owner.whenThawed(() => due.delete(timer) && callback(...parts))
    }
    const timer = set(onTime, ...rest)
    return timer
  }
  globalThis[clearName] = timer => {
    due.delete(timer)
    clear(timer)
  }
}
