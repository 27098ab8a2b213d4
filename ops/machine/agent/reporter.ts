// Sends an agent's report to whichever shardmaster responds.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'
import {
  type MachineReport,
  type Orders,
  orders as ordersSchema,
} from '../../../server/shardmaster/fleet/report.ts'

export type ReportOutcome = Orders | { readonly type: 'failed'; readonly reason: string }

export type ReporterOptions = {
  /** Base URLs, the most promising first. */
  readonly shardmasters: () => readonly string[]
  /** The base URL of their leader, if it is known. The others would have to forward a report. */
  readonly leader?: () => string | undefined
  readonly peerToken: () => string
}

/** The next shardmaster is asked too after this long, so a dead one cannot silence the machine. */
const HEDGE_MS = 700
/** A shardmaster without a leader responds after this long. */
const RESPONSE_MS = 4_000
/**
 * A request stays open this long even if nobody waits for it. Abandoning it closes the connection,
 * and new TLS handshakes would keep an overloaded shardmaster from recovering.
 */
const REQUEST_MS = 10_000
const SILENCE = { type: 'failed', reason: 'no response in time' } as const

export class Reporter {
  private readonly options: ReporterOptions
  private readonly connections = new Connections({ perNode: 1 })
  /** The shardmasters that have not responded to an earlier report yet. */
  private readonly busy = new Set<string>()
  /** The last to respond, or a new leader. One that cannot be reached thus delays a single report. */
  private preferred = ''
  private leader: string | undefined

  constructor(options: ReporterOptions) {
    this.options = options
  }

  /** Resolves to the first orders that arrive. Never rejects. */
  send(report: MachineReport, timeoutMs: number): Promise<ReportOutcome> {
    const leader = this.options.leader?.()
    if (leader !== undefined && leader !== this.leader) this.preferred = leader
    this.leader = leader
    const known = this.options.shardmasters().filter(Boolean)
    const urls = [...new Set([...known.filter(url => url === this.preferred), ...known])]
    const waiting = urls.values()
    const failures = new Map<string, string>()
    const body = JSON.stringify(report)
    return new Promise(resolve => {
      let isSettled = false
      let hedge: NodeJS.Timeout | undefined
      const settle = (outcome: ReportOutcome): void => {
        isSettled = true
        clearTimeout(hedge)
        clearTimeout(deadline)
        resolve(outcome)
      }
      const fail = (): void => {
        const reasons = urls.map(url => `${url}: ${failures.get(url) ?? SILENCE.reason}`)
        settle({ type: 'failed', reason: reasons.sort().join('; ') })
      }
      const deadline = setTimeout(fail, timeoutMs)
      const askNext = async (): Promise<void> => {
        clearTimeout(hedge)
        const { value: url } = waiting.next()
        if (url === undefined) return failures.size === urls.length ? fail() : undefined
        hedge = setTimeout(askNext, HEDGE_MS)
        const outcome = await this.post(url, body)
        if (isSettled) return
        if (outcome.type !== 'failed') {
          this.preferred = url
          return settle(outcome)
        }
        failures.set(url, outcome.reason)
        await askNext()
      }
      void askNext()
    })
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private async post(url: string, body: string): Promise<ReportOutcome> {
    if (this.busy.has(url)) return SILENCE
    const call = {
      method: 'POST',
      path: '/v1/machines/report',
      token: this.options.peerToken(),
      headers: { 'content-type': 'application/json', 'shardglass-timeout-ms': String(RESPONSE_MS) },
      body,
      timeoutMs: REQUEST_MS,
      connections: this.connections,
    } as const
    this.busy.add(url)
    const { value, error } = await callJson(url, call, json => fromJson(ordersSchema, json))
    this.busy.delete(url)
    if (error === null) return value
    const reason = error.fault === 'odd' ? `invalid orders: ${describe(error.cause)}` : error.reason
    return { type: 'failed', reason }
  }
}
