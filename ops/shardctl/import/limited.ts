// Lets an import wait out its token's limits. Each operation of a batch counts as a call, so after one
// batch the next may be refused for longer than --timeout.

import type { BatchResult, Clerk } from '../../../server/client/clerk.ts'
import { hasCode } from '../../../server/client/problem.ts'

type Writer = Pick<Clerk, 'batch'>

export function waitingForLimits(clerk: Writer): Writer {
  return {
    async batch(operations) {
      let results = await clerk.batch(operations)
      while (results.some(isLimited)) {
        const limited = operations.filter((_, at) => isLimited(results[at]))
        const again = (await clerk.batch(limited)).values()
        results = results.map(one => (isLimited(one) && again.next().value) || one)
      }
      return results
    },
  }
}

function isLimited(result: BatchResult | undefined): boolean {
  if (result?.type !== 'failed') return false
  return result.error.outcome === 'not_applied' && hasCode(result.error.cause, 'over-limit')
}
