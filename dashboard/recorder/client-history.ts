// The figures of clients and keyspaces over many samples. A rate is the mean over all the time that
// was recorded, so that rate × time is the number of requests, however often samples were merged.

import {
  CLIENT_FIGURES,
  CLIENTS_READ,
  type ClientFigures,
  clientFiguresOf,
} from './client-sample.ts'
import { KEYSPACE_ROWS_MAX } from './keyspace-sample.ts'

export const CLIENT_PARTS = ['clients', 'keyspaces'] as const
export type ClientPart = (typeof CLIENT_PARTS)[number]

/** The fields of a sample (sample.ts) that are read here. */
type Sample = {
  readonly since: number
  readonly at: number
  readonly recordedMs?: Readonly<Record<string, number>> | undefined
} & { readonly [Part in ClientPart]?: Readonly<Record<string, readonly number[]>> | undefined }

const ROWS_MAX = { clients: CLIENTS_READ, keyspaces: KEYSPACE_ROWS_MAX } as const

/** A client's row in one sample, and the ms that it covers. */
type Reading = { readonly figures: ClientFigures; readonly ms: number }

/** For how many ms the samples have this part. */
export function recordedMsOf(samples: readonly Sample[], part: ClientPart): number {
  return samples
    .filter(sample => sample[part] !== undefined)
    .reduce((sum, one) => sum + (one.recordedMs?.[part] ?? Math.max(1, one.at - one.since)), 0)
}

/** Name → its figures over all samples, the busiest first. A row that a sample lacks counts as idle. */
export function figuresOver(
  samples: readonly Sample[],
  part: ClientPart,
): readonly (readonly [name: string, ClientFigures])[] {
  const readings = new Map<string, Reading[]>()
  for (const sample of samples) {
    const ms = recordedMsOf([sample], part)
    for (const [name, row] of Object.entries(sample[part] ?? {}))
      readings.getOrInsertComputed(name, () => []).push({ figures: clientFiguresOf(row), ms })
  }
  const recordedMs = recordedMsOf(samples, part)
  return [...readings]
    .map(([name, own]) => [name, combined(own, recordedMs)] as const)
    .sort(([, one], [, other]) => other.requests - one.requests)
}

/** As many of `figuresOver` as a merged sample holds. */
export function mergedFigures(
  samples: readonly Sample[],
  part: ClientPart,
): ReadonlyMap<string, ClientFigures> {
  return new Map(figuresOver(samples, part).slice(0, ROWS_MAX[part]))
}

function combined(readings: readonly Reading[], recordedMs: number): ClientFigures {
  // A row has 0 for a latency without requests, and for what a silent leader holds.
  const timed = readings.filter(({ figures }) => figures.p50 > 0)
  const held = readings.filter(({ figures }) => figures.stored > 0)
  return {
    ...clientFiguresOf(CLIENT_FIGURES.map(name => integral(readings, name) / recordedMs)),
    p50: mean(timed, 'p50'),
    p99: Math.max(...readings.map(({ figures }) => figures.p99)),
    stored: mean(held, 'stored'),
    leases: mean(held, 'leases'),
  }
}

function integral(readings: readonly Reading[], name: keyof ClientFigures): number {
  return readings.reduce((sum, { figures, ms }) => sum + figures[name] * ms, 0)
}

function mean(readings: readonly Reading[], name: keyof ClientFigures): number {
  return integral(readings, name) / (readings.reduce((sum, { ms }) => sum + ms, 0) || 1)
}
