// The agent's end of one host process: sends it the plan, and waits for its reports.

import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Log } from '../../../server/process/log.ts'
import type { Child, ChildOptions } from './child.ts'
import type { Exit } from './exits.ts'
import { HOST_PROTOCOL, type HostMessage, type HostOrder, type HostPlan } from './host-protocol.ts'

export type HostHandlers = Required<Pick<ChildOptions, 'onMessage' | 'onExit'>>

export type HostLinkOptions = HostHandlers & {
  readonly start: (handlers: HostHandlers) => Child
  readonly plan: () => HostPlan
  readonly log: Log
}

type Report = Extract<HostMessage, { readonly type: 'report' }>
type Extras = Pick<HostOrder, 'restartsOutdated' | 'wantsApiSocket'>
type Waiter = { readonly isMet: (report: Report) => boolean; readonly resolve: () => void }

/** A host ends itself if a replica has not stopped in 33 s, so this catches only a hung one. */
const RELEASE_MS_MAX = 40_000

/** Starts the process on construction. */
export class HostLink {
  readonly child: Child
  private readonly options: HostLinkOptions
  private readonly waiters = new Set<Waiter>()
  /** The plan that the running process has, as JSON; null until it listens. */
  private sentPlan: string | null = null
  private sequence = 0
  private polling: Promise<void> | null = null

  constructor(options: HostLinkOptions) {
    this.options = options
    this.child = options.start({
      onMessage: (message, socket) => this.onMessage(message, socket),
      onExit: exit => this.onExit(exit),
    })
  }

  /** Sends the current plan, and resolves after the report. At most one poll is open. */
  poll(extras: Extras = {}): Promise<void> {
    this.polling ??= this.order(extras).finally(() => {
      this.polling = null
    })
    return this.polling
  }

  restartOutdated(): void {
    void this.order({ restartsOutdated: true })
  }

  /** Resolves when a replica that has left the plan no longer runs. */
  async release(gid: number): Promise<void> {
    const killer = setTimeout(() => this.child.kill(), RELEASE_MS_MAX)
    await this.order({}, ({ replicas }) => !replicas.some(one => one.gid === gid))
    clearTimeout(killer)
  }

  async stop(): Promise<void> {
    await this.child.stop()
    this.disconnect()
  }

  /** Resolves at the first later report that is as wanted, or once no process has a plan. */
  private order(extras: Extras, isWanted: Waiter['isMet'] = () => true): Promise<void> {
    if (this.sentPlan === null) return Promise.resolve()
    const plan = this.options.plan()
    const text = JSON.stringify(plan)
    const sequence = ++this.sequence
    this.child.send({ ...extras, sequence, ...(text !== this.sentPlan && { plan }) })
    this.sentPlan = text
    const isMet = (report: Report): boolean => report.sequence >= sequence && isWanted(report)
    return new Promise(resolve => this.waiters.add({ isMet, resolve }))
  }

  private onMessage(message: HostMessage, socket?: ListeningSocket): void {
    if (message.type === 'hello') return this.onHello(message.protocol)
    this.options.onMessage(message, socket)
    if (message.type !== 'report') return
    for (const waiter of this.waiters) {
      if (waiter.isMet(message) && this.waiters.delete(waiter)) waiter.resolve()
    }
  }

  private onHello(protocol: number): void {
    if (protocol !== HOST_PROTOCOL)
      return this.options.log('error', 'another release is installed now: restart the agent', {
        event: 'releaseChanged',
      })
    this.sentPlan = ''
    void this.order({})
  }

  private onExit(exit: Exit): void {
    this.disconnect()
    this.options.onExit(exit)
  }

  private disconnect(): void {
    this.sentPlan = null
    for (const { resolve } of this.waiters) resolve()
    this.waiters.clear()
  }
}
