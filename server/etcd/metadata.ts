// Reads what a call's metadata says about its caller. The gateway passes its headers as metadata.

import { sampled } from '../client/trace/context.ts'
import { failoverOf } from './failover.ts'
import type { Rpc } from './method.ts'

/** Gives all values of a name, joined by commas as Node joins them. */
export type Metadata = (name: string) => string | undefined

type Stated = Pick<Rpc, 'password' | 'needsLeader' | 'context'>
type Lifetime = Pick<Rpc['context'], 'isCancelled' | 'deadlineAt'>

const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

export function readMetadata(metadata: Metadata, lifetime: Lifetime): Stated {
  const token = firstOf(metadata('token')) ?? firstOf(metadata('authorization'))
  const needsLeader = firstOf(metadata('hasleader')) === 'true'
  const parent = firstOf(metadata('traceparent'))
  const trace = parent === null ? null : sampled(parent, metadata('tracestate'))
  return {
    password: token?.replace(/^Bearer /i, '') ?? null,
    needsLeader,
    context: { trace, ...lifetime, ...failoverOf(needsLeader) },
  }
}

/** The ms of a `grpc-timeout`, such as `500m`; null if it is malformed. */
export function parseTimeout(text: string): number | null {
  const [, digits, unit = ''] = /^(\d+)(.)$/.exec(text) ?? []
  const unitMs = UNIT_MS[unit]
  return unitMs === undefined ? null : Number(digits) * unitMs
}

/** The first value counts, as in etcd: python-etcd3 sends its token twice. */
function firstOf(values: string | undefined): string | null {
  return values?.split(',', 1)[0] || null
}
