// The generated pages of docs/reference/, and the copy of the Go module. They are committed, so that
// they ship in the package; a test regenerates and compares them.

import { errorCodesPage } from './errors.ts'
import { programFlagsPage, shardctlFlagsPage } from './flags.ts'
import { metricsPage } from './metrics.ts'

/** Path in the project → content. */
export function referencePages(): ReadonlyMap<string, string> {
  return new Map([
    ['docs/reference/flags.md', programFlagsPage()],
    ['docs/reference/shardctl-flags.md', shardctlFlagsPage()],
    ['docs/reference/metrics.md', metricsPage()],
    ['docs/reference/error-codes.md', errorCodesPage()],
  ])
}
