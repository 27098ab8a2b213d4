// The body of `POST /v1/atomic` as the items of a transaction, and their results as JSON.

import * as z from 'zod'
import { assert } from '../../base/assert.ts'
import { textOf } from '../../base/bytes.ts'
import { ATOMIC_KEYS_MAX, ATOMIC_READ_BYTES_MAX, VALUE_BYTES_MAX } from '../../base/limits.ts'
import { isTransactional } from '../../base/operations.ts'
import type { WriteResult } from '../../shardkv/atomic/results.ts'
import { bytesOf, type Item } from '../../shardkv/kv/operation.ts'
import type { HttpResponse } from '../exchange.ts'
import { NO_CONDITION } from '../gate/headers.ts'
import { decodeJson } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { ATOMIC_OPERATION, conditionFor, VERSIONED_KEY, writeOf } from './json-operations.ts'
import { compactValue, type JsonItem, slicedResponse } from './json-values.ts'

export const ATOMIC_SCHEMA = z.strictObject({
  checks: z.array(VERSIONED_KEY).max(ATOMIC_KEYS_MAX).default([]),
  ops: z.array(ATOMIC_OPERATION).max(ATOMIC_KEYS_MAX).default([]),
  results: z.boolean().optional().describe('return the result of each operation; a get implies it'),
})

type Parsed = z.output<typeof ATOMIC_SCHEMA>

/** One item per key. The items of `ops` come first, in order. */
export type AtomicBody = { readonly items: readonly Item[]; readonly wantsResults: boolean }

export function atomicBodyOf(bytes: Buffer): AtomicBody | Problem {
  const found = decodeJson(bytes, ATOMIC_SCHEMA)
  if ('type' in found) return found
  const wantsResults = found.results === true || found.ops.some(({ op }) => op === 'get')
  const items = itemsOf(found.ops, wantsResults)
  if (isProblem(items)) return items
  const invalid = addChecks(items, found.checks) ?? sizeProblem(items)
  return invalid ?? { items: [...items.values()], wantsResults }
}

function itemsOf(ops: Parsed['ops'], wantsResults: boolean): Map<string, Item> | Problem {
  const items = new Map<string, Item>()
  const gets = ops.filter(({ op }) => op === 'get').length
  for (const [index, op] of ops.entries()) {
    const key = Buffer.from(op.key, 'utf8').toString('latin1')
    const earlier = items.get(key)
    if (earlier !== undefined && (earlier.write !== null || op.op === 'get')) {
      const hint = op.op === 'get' ? ': it may have one get, before its write' : ''
      return problem('bad-request', `a key appears twice in ops${hint}`)
    }
    if (op.op === 'get') {
      const get = { index, bytesMax: Math.floor(ATOMIC_READ_BYTES_MAX / gets) }
      items.set(key, { key, condition: NO_CONDITION, write: null, get })
      continue
    }
    const write = writeOf(op)
    assert(isTransactional(write), 'the schema admits only the operations of transactions')
    const result = wantsResults && { resultIndex: index }
    items.set(key, { ...earlier, key, condition: conditionFor(op), write, ...result })
  }
  return items
}

function addChecks(items: Map<string, Item>, checks: Parsed['checks']): Problem | null {
  for (const check of checks) {
    const key = Buffer.from(check.key, 'utf8').toString('latin1')
    const item = items.get(key) ?? { key, condition: NO_CONDITION, write: null }
    if (item.condition !== NO_CONDITION) {
      return problem('bad-request', 'a key appears twice with a version')
    }
    items.set(key, { ...item, condition: conditionFor(check) })
  }
  return null
}

function sizeProblem(items: ReadonlyMap<string, Item>): Problem | null {
  for (const { write } of items.values()) {
    if (write === null || bytesOf(write).length <= VALUE_BYTES_MAX) continue
    return problem('too-large', `a value exceeds ${VALUE_BYTES_MAX} bytes`)
  }
  if (items.size === 0) return problem('bad-request', 'there is nothing to check or to change')
  if (items.size <= ATOMIC_KEYS_MAX) return null
  return problem('too-large', `a transaction is limited to ${ATOMIC_KEYS_MAX} keys`)
}

/** The response with the result of each operation, in the order of the body's `ops`. */
export function resultsResponse(
  items: readonly Item[],
  results: readonly WriteResult[],
  slot: number,
  headers: readonly string[] = [],
): Promise<HttpResponse> {
  const byIndex = new Map(results.map(result => [result.index, result]))
  const ordered: { key: string; op: string; result: WriteResult }[] = []
  const add = (index: number, key: string, op: string): void => {
    const result = byIndex.get(index)
    assert(result !== undefined, 'a committed transaction has every result that it requested')
    ordered[index] = { key, op, result }
  }
  for (const { key, get, write, resultIndex } of items) {
    if (get !== undefined) add(get.index, key, 'get')
    if (write !== null && resultIndex !== undefined) add(resultIndex, key, write.op)
  }
  return slicedResponse(
    { outcome: 'applied', slot, results: [] },
    ordered,
    ({ key, op, result }) => ({ key: textOf(key), ...fieldsOf(op, result) }),
    headers,
  )
}

/** Names the key of a failed add. Of several adds, the replicated result does not say which. */
export function withAddedKey(failure: Problem, items: readonly Item[]): Problem {
  const [add, another] = items.filter(({ write }) => write?.op === 'add')
  if (add === undefined || another !== undefined) {
    return { ...failure, detail: `in one of the adds, ${failure.detail}` }
  }
  return { ...failure, members: { key: textOf(add.key) } }
}

function fieldsOf(op: string, { version, sum, ttlMs }: WriteResult): JsonItem {
  const ttl = ttlMs === undefined ? {} : { ttl: ttlMs / 1000 }
  if (op === 'get') return { version, value: version === 0 ? null : compactValue(sum), ...ttl }
  if (op === 'add') return { version, sum: Number(Buffer.from(sum).toString()), ...ttl }
  return op === 'delete' ? { version: 0, existed: version > 0 } : { version }
}
