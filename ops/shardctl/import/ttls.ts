// Writes an import's batches so that no key expires sooner than it would have. A key with a TTL may
// be a lock, whose holder trusts it for that long: a shorter TTL would let a second client take it.

import { assert } from '../../../server/base/assert.ts'
import type { BatchResult, Clerk, Operation } from '../../../server/client/clerk.ts'

type Writer = Pick<Clerk, 'batch'>
type ExpiringPut = Extract<Operation, { readonly op: 'put' }> & { readonly ttlMs: number }

/** The results of a batch are not in the order of its operations. */
export function withoutShorterTtls(clerk: Writer): Writer {
  return {
    async batch(operations) {
      const results = await clerk.batch(operations.map(one => (expires(one) ? ifAbsent(one) : one)))
      const existing = operations.filter((_, at) => isRefused(results[at])).filter(expires)
      if (existing.length === 0) return results
      return [...results.filter(one => !isRefused(one)), ...(await overwrite(clerk, existing))]
    },
  }
}

/**
 * The first put changes the key's version, which ends a holder's renewals. The TTL that is read
 * after it is therefore the longest that any client trusts. A client's later write wins.
 */
async function overwrite(
  clerk: Writer,
  puts: readonly ExpiringPut[],
): Promise<readonly BatchResult[]> {
  const fenced = await clerk.batch(
    puts.map(({ key, value }) => ({ op: 'put', key, value, keepTtl: true })),
  )
  const read = await clerk.batch(puts.map(({ key }) => ({ op: 'get', key })))
  const results: BatchResult[] = []
  const last: Operation[] = []
  for (const [at, put] of puts.entries()) {
    const written = fenced[at]
    const found = read[at]
    assert(written !== undefined && found !== undefined, 'each operation has a result')
    if (written.type !== 'written') results.push(written)
    else if (found.type === 'failed') results.push({ ...found, error: found.error.asUnknown() })
    else if (found.type !== 'value') last.push(ifAbsent(put))
    else {
      const ttlMs = Math.max(put.ttlMs, found.ttlMs ?? 0)
      last.push({ ...put, ttlMs, condition: { ifVersion: written.version } })
    }
  }
  return [...results, ...(await clerk.batch(last))]
}

function expires(operation: Operation): operation is ExpiringPut {
  return operation.op === 'put' && operation.ttlMs !== undefined
}

function ifAbsent(put: ExpiringPut): Operation {
  return { ...put, condition: { ifAbsent: true } }
}

function isRefused(result: BatchResult | undefined): boolean {
  return result?.type === 'conditionFailed'
}
