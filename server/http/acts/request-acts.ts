// The administrative acts of one request. They come from the catalog, or from the handler.

import { randomUUID } from 'node:crypto'
import { textOf } from '../../base/bytes.ts'
import { ACT_HEADER, ACT_TAG } from '../../client/connection/act-tag.ts'
import { ACCEPTED, BEGUN, DONE, REFUSED, UNKNOWN } from '../../process/act-line.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import type { Problem } from '../gate/problem.ts'
import { type Input, type Row, withFields } from './catalog.ts'
import type { Act, ActRecorder, Origin } from './recorder.ts'

/** Where a replica or a service records acts, and its name in those that concern only itself. */
export type ActSink = { readonly recorder: ActRecorder; readonly name: string }

export class RequestActs {
  private readonly exchange: Exchange
  private readonly sink: ActSink
  private readonly row: Row | null
  /** Null unless the cluster knows the token. */
  private readonly origin: Origin | null
  /** By `what`. */
  private readonly acts = new Map<string, Act>()

  /** Create it after the gate has admitted or refused the request. */
  constructor(exchange: Exchange, sink: ActSink, row: Row | null) {
    this.exchange = exchange
    this.sink = sink
    this.row = row
    this.origin = originOf(exchange, sink.recorder)
  }

  /** Records the catalog's act, unless the request is a preview. */
  onBody(body: Input): void {
    const act = this.actOfRow(body)
    if (act !== null) this.begin(act)
  }

  /** The first line is sent while the act runs, in case this process ends before the result. */
  begin(act: Act): void {
    this.acts.set(act.what, act)
    if (this.origin !== null && !act.isBulk) void this.sink.recorder.record(this.origin, act, BEGUN)
  }

  /** Records the results. Returns what the response has to wait for, if anything. */
  end(response: HttpResponse | Problem): Promise<unknown> | null {
    const { origin, sink } = this
    if (origin === null) return null
    const acts = this.acts.size > 0 ? [...this.acts.values()] : [this.actOfRow({}) ?? []].flat()
    const waits = acts.flatMap(
      act => sink.recorder.record(origin, act, resultOf(response, act)) ?? [],
    )
    return waits.length === 0 || origin.standing === 'refused' ? null : Promise.all(waits)
  }

  private actOfRow(body: Input): Act | null {
    const { row } = this
    const { query, grant } = this.exchange
    if (row === null || (row.isByHandler && grant !== null)) return null
    if (query.get('dryRun') === 'true' || query.get('preview') === 'true') return null
    const parameters = Object.fromEntries(query.entries().map(([name, raw]) => [name, textOf(raw)]))
    const input = { ...parameters, ...body, dryRun: null, preview: null }
    const fields = { ...row.fields?.(input), ...(row.isLocal && { on: this.sink.name }) }
    return { ...row, what: withFields(row.words?.(input) ?? row.what, fields) }
  }
}

function originOf(exchange: Exchange, { tokens }: ActRecorder): Origin | null {
  const { grant, remoteAddress: address } = exchange
  const who = (grant ?? tokens.entryOf(exchange))?.name
  if (who === undefined) return null
  const given = exchange.header(ACT_HEADER) ?? ''
  const key = `key ${exchange.header('idempotency-key') ?? randomUUID()}`
  const standing = grant === null ? 'refused' : grant.role === 'admin' ? 'admin' : 'other'
  return { who, address, at: Date.now(), tag: ACT_TAG.test(given) ? given : key, standing }
}

/** Names only a problem's code, since its detail may quote a key. */
function resultOf(response: HttpResponse | Problem, { result, isBulk }: Act): string {
  if (!('code' in response)) return result ?? (isBulk ? ACCEPTED : DONE)
  return (response.outcome === 'unknown' ? UNKNOWN : REFUSED) + response.code
}
