// Says that the archive is away, where a page shows what is in it.

import type { ArchiveSaid } from '../model/archive-result.ts'
import { visible } from './html.ts'
import { Notice } from './layout.tsx'

export function ArchiveNote({ said }: { readonly said: ArchiveSaid<unknown> }) {
  if (said.problem === null) return isPartial(said.value) ? <Partial /> : null
  return <Notice level="warn">{visible(said.problem)}</Notice>
}

/** A search ends after a second; what is slowest is then the slowest of what was looked at. */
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
