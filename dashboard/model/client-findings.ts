// The findings for the pages of clients and keyspaces. The verdict sums several subjects up in one
// finding; here each has its own, so that no page shows the trouble of another.

import { type Finding, verdictOf } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { RECORDED, withRecorded } from '../../ops/monitoring/health/recorded.ts'
import type { Services } from '../services.ts'

const OF_DETECTOR: readonly string[] = Object.values(RECORDED)

/** The findings whose link leads to the page at `url`, or for `/clients` to any page below it. */
export async function findingsOn(
  url: string,
  { reader, recorder }: Pick<Services, 'reader' | 'recorder'>,
): Promise<readonly Finding[]> {
  const { at, findings, notes } = await reader.health.current()
  const alerts = [...findings, ...notes].filter(one => !OF_DETECTOR.includes(one.condition))
  const verdict = withRecorded(verdictOf(at, alerts), recorder.singleChanges())
  const isOnPage = ({ href }: Finding): boolean =>
    href !== null &&
    (url === '/clients'
      ? href.startsWith(url)
      : decodeURIComponent(href) === decodeURIComponent(url))
  const shownOf = (finding: Finding): readonly Finding[] => {
    const own = (finding.merged ?? [finding]).filter(isOnPage)
    return own.length > 0 ? own : finding.symptoms.flatMap(shownOf)
  }
  return [...verdict.findings, ...verdict.notes].flatMap(shownOf)
}
