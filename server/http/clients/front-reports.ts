// Adds what the etcd fronts report (etcd/usage.ts) to a node's clients. Only a front knows whole
// calls, their outcomes and its watchers: a node sees batches of their parts.

import { TOKEN_NAME } from '../../base/tokens.ts'
import * as form from '../../shardkv/keyspaces/form.ts'
import { UNKNOWN_CLIENT } from './client-report.ts'
import { ClientTable } from './client-table.ts'
import { isEnding } from './endings.ts'
import { type Excesses, RESOURCES, type Resource } from './excess.ts'

/** A front with watchers reports at least this often. */
export const WATCHERS_REPORT_MS = 5_000
/** The watchers of a front that has died, or reports elsewhere, are forgotten after this long. */
const WATCHERS_KEPT_MS = 2.5 * WATCHERS_REPORT_MS

const TOTALS = [
  'requests',
  'reads',
  'misses',
  'writes',
  'conflicts',
  'bytesIn',
  'bytesOut',
] as const
export type Totals = Record<(typeof TOTALS)[number], number>
export type Failures = { readonly cause: string; readonly op: string; readonly count: number }
/** `hash` is that of the credentials; '' if there were none. */
export type Refusals = Record<'hash' | 'op' | 'address', string> & { readonly count: number }
/** The watchers of one token on one keyspace. `behindMs` is that of the slowest. */
export type Watchers = {
  readonly token: string | null
  readonly keyspace: string
  count: number
  behindMs: number
}
export type Calls = {
  readonly name: string
  readonly totals: Totals
  /** In the buckets of LATENCY_SECONDS. */
  readonly latency: readonly number[]
  readonly failures: readonly Failures[]
}

/** `keyspace` is null for the callers without valid credentials. */
export type Excess = { readonly keyspace: string | null; readonly resource: Resource }
type MethodCalls = { readonly token: string; readonly method: string; readonly count: number }
/** A name in `keyspaces` is `KEYSPACE/Method`. Bytes have the method ''. */
type Tenants = {
  readonly methods: readonly MethodCalls[]
  readonly keyspaces: readonly Calls[]
  readonly excesses: readonly Excess[]
}

/** The calls and refusals are those since the front's last report. */
export type FrontReport = {
  readonly front: number
  readonly clients: readonly Calls[]
  readonly refusals: readonly Refusals[]
  readonly watchers: readonly Watchers[]
  /** A front of release 0.6.0 sends no `tenants`. */
  readonly tenants?: Tenants | undefined
}

const { uint, list, struct } = form
const word = form.byteString(64)
const token = form.checked(word, name => TOKEN_NAME.test(name))
const totals = Object.fromEntries(TOTALS.map(name => [name, uint]))

const callsOf = (name: form.Form<string>): form.Form<readonly Calls[]> =>
  list(
    struct<Calls>({
      name,
      totals: struct<Record<string, number>>(totals) as form.Form<Totals>,
      latency: list(uint),
      failures: list(struct<Failures>({ cause: word, op: word, count: uint })),
    }),
  )

export const frontReportForm = struct<FrontReport>({
  front: uint,
  clients: callsOf(token),
  refusals: list(struct<Refusals>({ hash: word, op: word, address: word, count: uint })),
  watchers: list(
    struct<Watchers>({ token: form.nullable(token), keyspace: word, count: uint, behindMs: uint }),
  ),
  tenants: form.added(
    0,
    struct<Tenants>({
      methods: list(struct<MethodCalls>({ token, method: word, count: uint })),
      keyspaces: callsOf(form.byteString(128)),
      excesses: list(
        struct<Excess>({ keyspace: form.nullable(word), resource: form.oneOf(...RESOURCES) }),
      ),
    }),
  ),
})

export class FrontReports {
  /** The same calls by keyspace, and by `KEYSPACE/Method`. */
  readonly keyspaces = new ClientTable()
  readonly methods = new ClientTable()
  private readonly table: ClientTable
  private readonly excesses: Excesses
  /** By front. `forget` takes its watchers out of the table. */
  private readonly latest = new Map<number, { watchers: readonly Watchers[]; forget(): void }>()

  constructor(table: ClientTable, excesses: Excesses) {
    this.table = table
    this.excesses = excesses
  }

  add(report: FrontReport, nowMs = performance.now()): void {
    const { front, clients, refusals, watchers, tenants } = report
    const { table } = this
    for (const client of clients) addCalls(table, client, nowMs)
    if (tenants !== undefined) this.addTenants(tenants, nowMs)
    for (const { hash, count, ...request } of refusals)
      table.addRefusals(table.tokens?.byHash.get(hash), request, { count, nowMs })
    this.latest.get(front)?.forget()
    if (watchers.length > 0) this.keep(front, watchers)
  }

  watchers(): readonly Watchers[] {
    return [...this.latest.values()].flatMap(({ watchers }) => watchers)
  }

  private addTenants({ methods, keyspaces, excesses }: Tenants, nowMs: number): void {
    for (const { token, method, count } of methods) this.table.named(token).addCalls(method, count)
    for (const calls of keyspaces) {
      const [name = '', method] = calls.name.split('/')
      addCalls(this.keyspaces, { ...calls, name }, nowMs)
      if (method) addCalls(this.methods, calls, nowMs)
    }
    for (const { keyspace, resource } of excesses)
      this.excesses.note({ kind: 'keyspace', name: keyspace ?? UNKNOWN_CLIENT }, resource, nowMs)
  }

  private keep(front: number, watchers: readonly Watchers[]): void {
    const held = watchers.flatMap(one => [
      { one, client: this.keyspaces.named(one.keyspace) },
      ...(one.token === null ? [] : [{ one, client: this.table.named(one.token) }]),
    ])
    for (const { one, client } of held) {
      client.watches += one.count
      client.subscriptions.add(one)
    }
    const forget = (): void => {
      clearTimeout(timer)
      this.latest.delete(front)
      for (const { one, client } of held) {
        client.onWatchEnded(one.count)
        client.subscriptions.delete(one)
      }
    }
    const timer = setTimeout(forget, WATCHERS_KEPT_MS).unref()
    this.latest.set(front, { watchers, forget })
  }
}

function addCalls(table: ClientTable, calls: Calls, nowMs: number): void {
  const client = table.named(calls.name)
  client.advance(nowMs)
  client.usedAt = nowMs
  for (const total of TOTALS) client.totals[total] += calls.totals[total]
  const { counts } = client.latency
  for (const [bucket, count] of calls.latency.entries())
    counts[bucket] = (counts[bucket] ?? 0) + count
  for (const { cause, op, count } of calls.failures)
    table.note({ grant: calls, op }, isEnding(cause) ? cause : 'internal', count, nowMs)
}
