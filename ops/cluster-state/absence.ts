// Explains why the archive has no trace of a Paxos instance, using the archive's status and its
// newest instance of that group.

import type { ArchiveClient } from '../archive/client.ts'
import { bytesText, durationText, timeText } from './format.ts'

export async function explainAbsentInstance(
  archive: ArchiveClient,
  gid: number,
  slot: number,
): Promise<string> {
  const [status, newest] = await Promise.all([
    archive.status(),
    archive.instances({ gid, limit: 1 }),
  ])
  const lines = [`the archive has no trace of slot ${slot} of group ${gid}. Possible causes:`]
  const known = newest.type === 'found' ? newest.value.instances[0] : undefined
  const isAhead = known !== undefined && slot > known.slot
  if (newest.type === 'found' && known === undefined) {
    lines.push(
      '  - there is no such group, or none of its nodes exports here: no instance of it is archived',
    )
  } else if (isAhead) {
    const when = timeText(known.startMicros)
    lines.push(`  - it is not decided yet: the newest here is slot ${known.slot}, of ${when}`)
  } else {
    lines.push('  - it was decided by a leader that died before it had sent its span (200 ms)')
  }
  if (!isAhead && status.type === 'found' && status.value.oldestMicros !== null) {
    const { retention = [], bytes, bounds } = status.value
    const starts = retention
      .filter(row => row.class === 'ordinary' || row.class === 'unclassified')
      .flatMap(row => row.oldestMicros ?? [])
    const oldestMicros = starts.length > 0 ? Math.min(...starts) : status.value.oldestMicros
    const age = durationText(bounds.ageMsMax * 1000)
    lines.push(
      `  - it is past retention: the archive starts at ${timeText(oldestMicros)} for ordinary instances and holds ${bytesText(bytes)} (at most ${bytesText(bounds.bytesMax)}, ${age})`,
    )
  }
  if (!isAhead) lines.push('  - it was in the archive of a machine that is down or lost')
  lines.push(
    '  - its span was dropped while the archive was unreachable, which the node counts in',
    '    shardglass_trace_spans_total{result="dropped"} or {result="failed"}',
  )
  return lines.join('\n')
}
