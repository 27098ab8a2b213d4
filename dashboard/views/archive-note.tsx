// A notice that the archive is unavailable, or that its search results are incomplete.

import type { ArchiveResult } from '../model/archive-result.ts'
import { visible } from './html.ts'
import { Notice } from './layout.tsx'

export function ArchiveNote({ result }: { readonly result: ArchiveResult<unknown> }) {
  if (result.problem === null) return isPartial(result.value) ? <Partial /> : null
  return <Notice level="warn">{visible(result.problem)}</Notice>
}

/** Whether a search result is incomplete: the archive stops a search after a second. */
function isPartial(value: unknown): boolean {
  return (
    typeof value === 'object' && value !== null && 'isPartial' in value && value.isPartial === true
  )
}

function Partial() {
  return (
    <Notice level="note">
      The search stopped early, so results may be incomplete. Narrow the time range.
    </Notice>
  )
}
