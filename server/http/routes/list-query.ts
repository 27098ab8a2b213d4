// Reads the query of `/v1/keys`, and confines it to the prefix of the caller's token.

import { LIST_KEYS_MAX, SNAPSHOT_KEYS_MAX } from '../../base/limits.ts'
import type { Access } from '../../base/rights.ts'
import { listedAfter } from '../../shardkv/kv/list-order.ts'
import type { Exchange } from '../exchange.ts'
import { defaultPrefix, keyProblem } from '../gate/auth.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { checkedKey } from '../gate/target.ts'
import { type PageRequest, rangeOf } from './key-pages.ts'

export function pageRequestOf(
  { query, grant }: Exchange,
  usualLimit: number,
  access: Access = 'read',
): PageRequest | Problem {
  const prefix = query.get('prefix') ?? defaultPrefix(grant)
  const denied = grant === null ? null : keyProblem(grant, prefix, access)
  if (denied !== null) return denied
  const [after = '', from = '', to = ''] = ['after', 'from', 'to'].map(name => query.get(name))
  const delimiter = query.get('delimiter') ?? ''
  for (const [name, key] of Object.entries({ prefix, after, from, to, delimiter })) {
    const checked = key === '' ? key : checkedKey(key)
    if (typeof checked !== 'string') return problem('bad-request', `${name}: ${checked.detail}`)
  }
  const consistency = query.get('consistency') ?? 'linearizable'
  const isSnapshot = consistency === 'snapshot'
  if (!isSnapshot && consistency !== 'linearizable')
    return problem('bad-request', 'consistency must be linearizable or snapshot')
  const limitMax = isSnapshot ? SNAPSHOT_KEYS_MAX : LIST_KEYS_MAX
  const limit = Number(query.get('limit') ?? (isSnapshot ? limitMax : usualLimit))
  if (!Number.isInteger(limit) || limit < 1 || limit > limitMax) {
    return problem('bad-request', `limit must be 1 to ${limitMax}`)
  }
  for (const name of ['values', 'count', 'skipLost', 'reverse']) {
    if (/^(true|false)$/.test(query.get(name) ?? 'false')) continue
    return problem('bad-request', `${name} must be true or false`)
  }
  const hasValues = query.get('values') === 'true'
  const skipsLost = query.get('skipLost') === 'true'
  // An order that is not asked for is left out, so that the request suits peers of every release.
  const range = {
    ...rangeOf({ prefix, after: '', from, to }),
    ...(query.get('reverse') === 'true' && { isReverse: true }),
    ...(delimiter !== '' && { folders: { prefix, delimiter } }),
  }
  const rest = after === '' ? range : listedAfter(range, after)
  const request = { ...rest, prefix, limit, hasValues, skipsLost }
  const shard = query.get('shard')
  if (shard === undefined) return request
  if (!/^\d{1,9}$/.test(shard)) return problem('bad-request', 'shard must be a shard number')
  return { ...request, shard: Number(shard) }
}
