// One way for an application to run an operation, and the forms that several ways share.

import type { WriteCondition } from '../../../server/client/clerk.ts'
import type { Case, Outcome } from './cases.ts'

/** A case on a real key. */
export type Call = Omit<Case, 'name' | 'before' | 'condition'> & {
  readonly key: string
  readonly condition?: WriteCondition
}

/** A member that is missing is one that the path does not report. */
export type Seen = {
  readonly outcome: Outcome
  readonly version?: number
  readonly returned?: Buffer
  readonly ttlMs?: number
}

export type Path = {
  /** Whether the path has a way to say the call at all; default: it has. */
  can?(call: Call): boolean
  run(call: Call): Promise<Seen>
}

const OUTCOMES = {
  'no-such-key': 'absent',
  'condition-failed': 'unmet',
  conflict: 'conflict',
  'bad-request': 'refused',
  'too-large': 'refused',
}

/** Any other error is thrown again: a timeout is no refusal. */
export function failure(error: { readonly code: string }): Seen {
  if (!(error.code in OUTCOMES)) throw new Error(JSON.stringify(error), { cause: error })
  return { outcome: OUTCOMES[error.code] }
}

export const isAtomic = ({ op }: Call) => op === 'put' || op === 'delete' || op === 'add'

export function defined(members: object) {
  return Object.fromEntries(Object.entries(members).filter(([, value]) => value !== undefined))
}

/** As `/v1/batch`, `/v1/atomic` and `shardctl atomic` take it. */
export function jsonOf({ value, ttlMs, condition, ...call }: Call): object {
  return {
    ...call,
    value: value && { base64: value.toString('base64') },
    ttl: ttlMs && ttlMs / 1000,
    version: condition?.ifAbsent ? 0 : condition?.ifVersion,
    ifPresent: condition?.ifPresent,
  }
}

export function bytesOf(json): Buffer | undefined {
  if (json === undefined) return undefined
  return typeof json === 'object' ? Buffer.from(json.base64, 'base64') : Buffer.from(String(json))
}

export const msOf = seconds =>
  seconds === undefined || seconds === null ? undefined : seconds * 1000

/** Of a transaction whose last operation is the call. */
export function lastResult({ isDone = true, results }): Seen {
  if (!isDone) return { outcome: 'unmet' }
  const { version, sum, existed } = results.at(-1)
  return { outcome: existed === false ? 'absent' : 'done', version, returned: bytesOf(sum) }
}
