// The series of a sample that the detector follows: how far each may stray, and its words. The order
// of MEASURES is the order in which changes are listed, with what hurts a client first.

import { percentText } from '../../../ops/cluster-state/client-text.ts'
import type { HandshakeCause } from '../../../ops/cluster-state/clients.ts'
import { usagePoint } from '../../model/machine-usage.ts'
import { bytes, short, whole } from '../../views/format.ts'
import { clientFiguresOf } from '../client-sample.ts'
import { gidsIn, type Sample, valuesOf } from '../sample.ts'
import type { Reading, Tolerance } from './detector.ts'

/** The words for a change. `since` is a time of day. */
type Clause = (change: { before: number; value: number; since: string; detail: string }) => string
type Measure = Tolerance & { readonly clause: Clause }

export type Series = {
  readonly kind: 'client' | 'keyspace' | 'address' | 'group' | 'machine' | 'store'
  readonly subject: string
  readonly measure: keyof typeof MEASURES
  /** The cause of failures, or the method of calls. */
  readonly detail: string
}

const HANDSHAKES: Readonly<Record<string, string>> = {
  plain: 'it uses http:// instead of https://',
  'unknown-ca': 'unknown CA',
  certificate: "it rejects the server's certificate",
  protocol: 'no common TLS version or cipher',
  aborted:
    "it hangs up, as a client does that has an unknown CA, rejects the certificate's name, or finds the node too slow",
  sporadic:
    'it hangs up while others succeed, so a node is slow, or one program there has an unknown CA',
  unused:
    "it sends no request, as a client does that has an unknown CA or rejects the certificate's name",
} satisfies Record<HandshakeCause, string>

const ms = (seconds: number): string => `${short(1000 * seconds)} ms`

/** A clause such as "median latency 40 ms since 14:31 UTC, up from 2 ms". */
function level(unit: (value: number) => string, words: (amount: string) => string): Clause {
  return ({ before, value, since, detail }) =>
    `${words(unit(value))} since ${since}, ${value > before ? 'up' : 'down'} from ${unit(before)}${detail && `: ${detail}`}`
}

function rate(noun: string): Clause {
  return change => {
    const { before, value, since } = change
    if (value === 0) return `sent ${short(before)} ${noun}/s, and nothing since ${since}`
    if (before === 0) return `began to send ${short(value)} ${noun}/s at ${since}`
    return level(short, amount => `${amount} ${noun}/s`)(change)
  }
}

const handshakes: Clause = ({ value, since, detail }) =>
  `${short(value)} handshakes/s fail since ${since}: ${HANDSHAKES[detail] ?? detail}`

export const MEASURES = {
  noWrite: {
    factor: 1,
    rise: 1,
    isFault: true,
    clause: ({ since }) => `no write has succeeded since ${since}: each fails its condition (412)`,
  },
  fewWrites: {
    factor: 1,
    rise: 0.99,
    isFault: true,
    clause: ({ value, since }) =>
      `only ${short(100 * (1 - value))} % of its writes pass their condition since ${since}: the others get 412`,
  },
  handshakes: { factor: 1, rise: 0.2, isFault: true, clause: handshakes },
  failed: {
    factor: 2,
    rise: 0.05,
    clause: level(percentText, share => `${share} of its requests fail`),
  },
  hangups: {
    factor: 3,
    rise: 0.1,
    clause: level(short, count => `it, or a proxy before it, hangs up on ${count} waits/s`),
  },
  lockRefusals: {
    factor: 3,
    rise: 0.1,
    clause: level(short, count => `${count} requests/s for a lock are not granted`),
  },
  requests: { factor: 2.5, rise: 5, fall: 0.2, clause: rate('requests') },
  writes: { factor: 2.5, rise: 5, fall: 0.2, clause: rate('writes') },
  calls: {
    factor: 4,
    rise: 2,
    clause: change => rate(`${change.detail} calls`)({ ...change, detail: '' }),
  },
  lapses: {
    factor: 3,
    rise: 0.3,
    clause: level(short, count => `${count} leases/s expire without a renewal`),
  },
  leases: { factor: 2, rise: 50, fall: 10, clause: level(whole, count => `${count} leases`) },
  conflicts: {
    factor: 1.5,
    rise: 0.25,
    clause: level(percentText, share => `${share} of its writes fail their condition`),
  },
  misses: {
    factor: 1.5,
    rise: 0.25,
    clause: level(percentText, share => `${share} of its reads find no key`),
  },
  p50: { factor: 4, rise: 0.005, clause: level(ms, time => `median latency ${time}`) },
  p99: { factor: 5, rise: 0.1, clause: level(ms, time => `p99 latency ${time}`) },
  watches: {
    factor: 2.5,
    rise: 20,
    fall: 1,
    clause: level(whole, count => `${count} open watch${count === '1' ? '' : 'es'}`),
  },
  size: { factor: 5, rise: 1_024, fall: 200, clause: level(bytes, size => `${size} per request`) },
  traffic: { factor: 5, rise: 2 ** 20, clause: level(bytes, size => `transfers ${size}/s`) },
  // A load balancer's checks and the callers of a slow node do this too, so it is no fault.
  unused: { factor: 3, rise: 0.5, clause: handshakes },
  keys: {
    factor: 1.25,
    rise: 10_000,
    fall: 50,
    clause: level(whole, count => `${count} keys`),
  },
  bytes: {
    factor: 1.5,
    rise: 2 ** 26,
    fall: 2 ** 26,
    clause: level(bytes, size => `${size} of data`),
  },
  sync: { factor: 5, rise: 0.05, clause: level(ms, time => `p99 of disk syncs ${time}`) },
  probe: { factor: 5, rise: 0.05, clause: level(ms, time => `a read takes ${time}`) },
  cpu: {
    factor: 1.5,
    rise: 0.4,
    clause: level(percentText, share => `${share} of its CPU in use`),
  },
  memory: {
    factor: 1,
    rise: 0.15,
    clause: level(percentText, share => `${share} of its memory in use`),
  },
  disk: {
    factor: 1,
    rise: 0.1,
    clause: level(percentText, share => `${share} of its disk in use`),
  },
} as const satisfies Record<string, Measure>

type Given = Partial<Pick<Reading<Series>, 'calls' | 'prior'>> & { readonly detail?: string }

/** `isWarm`: the part has been recorded for a while, so what appears in it now is new. */
export function readingsOf(
  sample: Sample,
  isWarm: (part: 'clients' | 'methods') => boolean,
): readonly Reading<Series>[] {
  const readings: Reading<Series>[] = []
  const of =
    (kind: Series['kind'], subject: string) =>
    (measure: Series['measure'], value: number | null | undefined, given: Given = {}): void => {
      if (typeof value !== 'number' || !Number.isFinite(value)) return
      const { detail = '', ...rest } = given
      const key = [
        kind,
        subject,
        measure,
        kind === 'address' || measure === 'calls' ? detail : '',
      ].join('/')
      const series = { kind, subject, measure, detail }
      readings.push({ key, series, value, tolerance: MEASURES[measure], ...rest })
    }
  const fresh = isWarm('clients') ? { prior: 0 } : {}
  for (const [name, row] of Object.entries(sample.clients ?? {})) {
    const { requests, failed, reads, misses, writes, conflicts, ...rest } = clientFiguresOf(row)
    const add = of('client', name)
    add('requests', requests + rest.hangups, fresh)
    add('traffic', rest.bytes, fresh)
    add('writes', writes)
    add('watches', rest.watches)
    for (const ending of ['hangups', 'lockRefusals'] as const)
      add(ending, rest[ending], { calls: rest[ending] })
    add('failed', failed / requests, { calls: requests, ...fresh })
    add('misses', misses / reads, { calls: reads })
    add('conflicts', conflicts / writes, { calls: writes })
    // Writes that fail in another way, as during an outage, say nothing about their condition.
    const hasSuccess = conflicts + failed < writes
    const isAllConflicts = conflicts > 0 && conflicts >= writes
    add('noWrite', isAllConflicts ? 1 : hasSuccess ? 0 : null, { calls: conflicts })
    add('fewWrites', hasSuccess ? conflicts / writes : null, { calls: conflicts })
    add('size', rest.bytes / requests, { calls: requests })
    for (const quantile of ['p50', 'p99'] as const)
      add(quantile, rest[quantile] || null, { calls: requests })
  }
  for (const [name, rates] of Object.entries(sample.methods ?? {}))
    for (const [detail, calls] of Object.entries(rates))
      of('client', name)('calls', calls, { detail, ...(isWarm('methods') && { prior: 0 }) })
  for (const [name, row] of Object.entries(sample.keyspaces ?? {})) {
    const { stored, leases, lapses } = clientFiguresOf(row)
    // Only a leader that responds gives the size, and a method has none.
    if (stored === 0) continue
    of('keyspace', name)('leases', leases)
    of('keyspace', name)('lapses', lapses, { calls: lapses })
  }
  for (const { address, cause: detail, rate: calls } of sample.handshakes ?? []) {
    const add = of('address', address)
    const isFault = detail !== 'unused' && detail !== 'sporadic'
    add(isFault ? 'handshakes' : 'unused', calls, { calls, detail, ...fresh })
  }
  const gids = gidsIn([sample])
  for (const measure of ['keys', 'bytes'] as const) {
    // The sum, since moves of shards change each group's.
    const values = gids.filter(gid => gid > 0).map(gid => valuesOf(sample, measure, gid)[0])
    const sum = values.reduce<number>((total, value) => total + (value ?? Number.NaN), 0)
    if (values.length > 0) of('store', 'The cluster')(measure, sum)
  }
  for (const gid of gids)
    for (const measure of ['sync', 'probe'] as const)
      of('group', `${gid}`)(measure, valuesOf(sample, measure, gid)[0])
  for (const [name, row] of Object.entries(sample.machines ?? {}))
    for (const measure of ['cpu', 'memory', 'disk'] as const)
      of('machine', name)(measure, usagePoint(sample.at, row)[measure])
  return readings
}
