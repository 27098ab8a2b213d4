// `POST /v1/host/reads`: one monitoring read from each of several replicas of a host process. Each
// read passes the gate of its own replica with the caller's headers, so a batch grants nothing more.

import * as z from 'zod'
import { anyObject, described, opaque } from '../base/schema.ts'
import {
  HOST_READS_PATH,
  type HostReadResult,
  hostReadResults,
  isHostRead,
} from '../client/monitoring.ts'
import type { Entries, KvEntry } from './entries.ts'
import { EMPTY, Exchange, type ExchangeShared, type HttpResponse } from './exchange.ts'
import { readJson } from './gate/json.ts'
import type { Problem } from './gate/problem.ts'
import { jsonBody, jsonResponse, jsonWith, type OperationDoc, type Route } from './route.ts'

type Served = Omit<HostReadResult, 'heldMs'> & { readonly at: number }
type Settle = (served: Served) => void

/** Enough for a thousand replicas. A batch names each at most once, which bounds its response. */
const BODY_BYTES_MAX = 128 * 1024
/** A slower read of a key is left out, so that a group without quorum fails no neighbour's probe. */
const PROBE_MS_MAX = 500
const TARGETS = '/v1/status, /v1/links, /metrics, /v1/clients?QUERY or /v1/kv?key=KEY'
const BODY = z.strictObject({
  reads: z.record(z.string(), z.string().refine(isHostRead, `must be ${TARGETS}`)),
})
const DOC: OperationDoc = {
  operationId: 'hostReads',
  summary: 'One monitoring read from each of several replicas of this process',
  description: 'The header `Shardglass-Host: HOST/RUN` of /v1/status names the run of a replica.',
  requestBody: {
    required: true,
    ...jsonWith({ reads: described(opaque(anyObject), `by run: ${TARGETS}`) }),
  },
  responses: {
    200: {
      description: 'the results of the runs that serve here',
      ...jsonBody(hostReadResults.json),
    },
  },
}

export function hostReadsRoute<Entry extends KvEntry>(
  entries: Entries<Entry>,
  serve: (exchange: Exchange, entry: Entry) => void,
): Route {
  /** Resolves to null if the run does not serve here, ends first, or is too slow. */
  const read = (batch: Exchange, run: string, target: string): Promise<Served | null> =>
    new Promise(resolve => {
      const entry = [...entries.running.values()].find(({ startId }) => startId === run)
      if (entry === undefined || entry.shared.isClosing) return resolve(null)
      const timer = target.startsWith('/v1/kv')
        ? setTimeout(resolve, PROBE_MS_MAX, null)
        : undefined
      const settle: Settle = served => {
        clearTimeout(timer)
        resolve(entry.shared.isClosing ? null : served)
      }
      serve(new BatchedRead(entry.shared, batch, target, settle), entry)
    })
  const handle = async (batch: Exchange): Promise<HttpResponse | Problem> => {
    const body = await readJson(batch, BODY, BODY_BYTES_MAX)
    if (!('reads' in body)) return body
    const reads = Object.entries(body.reads)
    const served = await Promise.all(reads.map(([run, target]) => read(batch, run, target)))
    const now = performance.now()
    const results: Record<string, HostReadResult> = {}
    for (const [index, [run]] of reads.entries()) {
      const one = served[index]
      if (one) results[run] = { status: one.status, body: one.body, heldMs: now - one.at }
    }
    return jsonResponse({ results })
  }
  return { method: 'POST', path: HOST_READS_PATH, role: 'monitor', doc: DOC, handle }
}

class BatchedRead extends Exchange {
  readonly isClientGone = false
  protected readonly socketAddress: string
  readonly connection: Exchange['connection']
  private readonly batch: Exchange
  private readonly settle: Settle

  constructor(shared: ExchangeShared, batch: Exchange, target: string, settle: Settle) {
    super(shared, 'GET', target)
    this.socketAddress = batch.remoteAddress
    this.connection = batch.connection
    this.batch = batch
    this.settle = settle
  }

  header(name: string): string | undefined {
    return this.batch.header(name)
  }

  readBody(_bytesMax: number, done: (body: Buffer) => void): void {
    done(EMPTY)
  }

  protected send(response: HttpResponse): void {
    // Only a key's value is not text.
    const body = typeof response.body === 'string' ? response.body : ''
    this.end(response, 0)
    this.settle({ status: response.status, body, at: performance.now() })
  }
}
