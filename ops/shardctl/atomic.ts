// `shardctl atomic`: `{ checks, ops }` as `POST /v1/atomic` takes them, from an argument or from standard input.

import { isUtf8 } from 'node:buffer'
import { isRecord } from '../../server/base/json.ts'
import { BATCH_REQUEST_BYTES_MAX } from '../../server/base/limits.ts'
import type { AtomicOperation, Check } from '../../server/client/clerk.ts'
import { escaped } from '../../server/process/log.ts'
import { decoded } from './import-json.ts'
import { readInput } from './keys.ts'
import { CODE, type Session, show, UsageError } from './session.ts'

/** As far as it is looked at here: the library refuses all else. */
type Operation = AtomicOperation & { readonly ttl?: number; readonly version?: number }
type Change = { readonly checks?: readonly Check[]; readonly ops?: readonly Operation[] }

const FORM = 'the change is to be JSON: { "checks": [{ key, version }], "ops": [{ op, key, … }] }'

export async function atomic(session: Session, argument: string): Promise<number> {
  const { checks = [], ops = [] } = changeOf(argument === '-' ? await readText() : argument)
  const own = ops.flatMap(({ key, version }) => (version === undefined ? [] : [{ key, version }]))
  const result = await session.clerk.atomic([...checks, ...own], ops.map(operationOf))
  if (result.isDone) {
    show(session, result, 'done')
    return CODE.ok
  }
  const { key, version } = result
  const is = version === 0 ? 'is absent' : `has version ${version}`
  show(session, result, `nothing was changed: ${escaped(key)} ${is}`)
  return CODE.notMet
}

async function readText(): Promise<string> {
  const bytes = await readInput(BATCH_REQUEST_BYTES_MAX)
  if (bytes.length > BATCH_REQUEST_BYTES_MAX) {
    throw new UsageError(`a change has at most ${BATCH_REQUEST_BYTES_MAX} bytes`)
  }
  if (!isUtf8(bytes)) throw new UsageError('standard input is not UTF-8, as JSON is to be')
  return bytes.toString().replace(/^\uFEFF/, '')
}

function changeOf(text: string): Change {
  let found: unknown
  try {
    found = JSON.parse(text)
  } catch {
    throw new UsageError(FORM)
  }
  if (!isRecord(found)) throw new UsageError(FORM)
  const { checks = [], ops = [], ...others } = found
  const [other] = Object.keys(others)
  if (other !== undefined) throw new UsageError(`there is no "${other}", only "checks" and "ops"`)
  if (![checks, ops].every(list => Array.isArray(list) && list.every(isRecord))) {
    throw new UsageError(FORM)
  }
  return found
}

/** JSON has a life in seconds, bytes as `{ base64 }`, and a version beside its key. The library has none of these. */
function operationOf({ ttl, version: _, ...operation }: Operation, index: number): AtomicOperation {
  if (operation.op !== 'put' && ttl !== undefined) throw new UsageError('only a put has a "ttl"')
  if (operation.op !== 'put') return operation
  const given: unknown = operation.value
  const base64 = isRecord(given) ? given.base64 : undefined
  const value = typeof base64 === 'string' ? decoded(base64, `op ${index + 1}`) : operation.value
  return { ...operation, value, ...(ttl !== undefined && { ttlMs: ttl * 1000 }) }
}
