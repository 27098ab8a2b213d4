// Formats a health verdict for a terminal.

import { groupsBy } from '../../../server/base/group-by.ts'
import { escaped } from '../../../server/process/log.ts'
import { logPageFor } from '../../cluster-state/logged-lines.ts'
import { type Finding, LEVEL_WORDS, type Verdict } from '../alerts/findings/verdict.ts'
import { summedSymptoms } from './symptoms.ts'

/** More findings would push the first one off the screen. */
const LISTED_MAX = 10

export function verdictText({ status, headline, findings, notes }: Verdict): string {
  const good = status === 'good' ? [`Good: ${headline}`] : []
  const all = [...findings, ...notes]
  const rest = all.length > LISTED_MAX ? [`And ${all.length - LISTED_MAX} more: see --json.`] : []
  const kinds = groupsBy(all.slice(0, LISTED_MAX), one => `${one.level} ${one.condition}`)
  return [...good, ...kinds.flatMap(linesOf), ...rest].map(escaped).join('\n')
}

/** Findings of one kind share their symptoms' lines and their runbook entry. */
function linesOf(kind: readonly [Finding, ...Finding[]]): readonly string[] {
  const [first] = kind
  const log = logPageFor(first.action)
  const symptoms = summedSymptoms({
    ...first,
    subjects: kind.flatMap(({ subjects = [] }) => subjects),
    symptoms: kind.flatMap(one => one.symptoms),
  })
  return [
    ...kind.map(({ level, text, action }) => `${LEVEL_WORDS[level]}: ${text} ${action}`.trim()),
    ...symptoms.map(({ text }) => `  symptom: ${text}`),
    ...(log === null ? [] : [`  log: ${log} on the dashboard, if agents run the cluster`]),
    ...(first.runbook ? [`  runbook: ${first.runbook.replace('/runbook', 'ops/RUNBOOK.md')}`] : []),
  ]
}
