// Sends an agent's report to whichever shardmaster responds.

import { jsonOf } from '../../server/client/call-node.ts'
import { type Answer, Connections } from '../../server/client/connections.ts'
import { readProblem } from '../../server/client/problem.ts'
import { describe } from '../../server/process/lifecycle.ts'
import { fromJson } from '../../server/shardmaster/config-schema.ts'
import type { MachineReport, Orders } from '../../server/shardmaster/fleet/report.ts'
import { orders as ordersSchema } from '../../server/shardmaster/fleet/schema.ts'

export type ReportOutcome = Orders | { readonly type: 'failed'; readonly reason: string }

export type ReporterOptions = {
  /** Base URLs, the most promising first. */
  readonly shardmasters: () => readonly string[]
  readonly peerToken: () => string
}

/** The next shardmaster is asked too after this long, so a dead one cannot silence the machine. */
const HEDGE_MS = 700

export class Reporter {
  private readonly options: ReporterOptions
  private readonly connections = new Connections({ perNode: 2 })
  private lastResponder = ''

  constructor(options: ReporterOptions) {
    this.options = options
  }

  /** Resolves to the first orders that arrive. Never rejects. */
  send(report: MachineReport, timeoutMs: number): Promise<ReportOutcome> {
    const known = this.options.shardmasters().filter(Boolean)
    const urls = [...new Set([...known.filter(url => url === this.lastResponder), ...known])]
    const authorization = `Bearer ${this.options.peerToken()}`
    const headers = { authorization, 'content-type': 'application/json' }
    const body = JSON.stringify(report)
    const request = { method: 'POST', path: '/v1/machines/report', headers, body } as const
    const deadline = performance.now() + timeoutMs
    const settled = new AbortController()
    return new Promise(resolve => {
      const failures: string[] = []
      let asked = 0
      let hedge: NodeJS.Timeout | undefined
      const settle = (outcome: ReportOutcome): void => {
        clearTimeout(hedge)
        resolve(outcome)
        settled.abort()
      }
      const askNext = async (): Promise<void> => {
        clearTimeout(hedge)
        const url = urls[asked]
        const leftMs = Math.floor(deadline - performance.now())
        if (url === undefined || leftMs <= 0) {
          if (failures.length === asked)
            settle({ type: 'failed', reason: failures.sort().join('; ') })
          return
        }
        asked += 1
        hedge = setTimeout(askNext, HEDGE_MS)
        const limits = { timeoutMs: leftMs, signal: settled.signal }
        const outcome = outcomeOf(await this.connections.exchange(url, request, limits))
        if (settled.signal.aborted) return
        if (outcome.type !== 'failed') {
          this.lastResponder = url
          return settle(outcome)
        }
        failures.push(`${url}: ${outcome.reason}`)
        await askNext()
      }
      void askNext()
    })
  }

  close(): Promise<void> {
    return this.connections.close()
  }
}

function outcomeOf(answer: Answer): ReportOutcome {
  if (answer.type === 'failed') return { type: 'failed', reason: answer.cause.message }
  if (answer.status !== 200)
    return { type: 'failed', reason: readProblem(answer.status, answer.body).detail }
  try {
    return fromJson(ordersSchema, jsonOf(answer.body))
  } catch (error) {
    return { type: 'failed', reason: `invalid orders: ${describe(error)}` }
  }
}
