// Formats a health verdict for a terminal.

import { escaped } from '../../server/process/log.ts'
import { type Finding, LEVEL_WORDS, type Verdict } from '../alerts/findings/verdict.ts'
import { summedSymptoms } from './symptoms.ts'

/** More findings would push the first one off the screen. */
const LISTED_MAX = 10

export function verdictText({ status, headline, findings, notes }: Verdict): string {
  const good = status === 'good' ? [`Good: ${headline}`] : []
  const all = [...findings, ...notes]
  const rest = all.length > LISTED_MAX ? [`And ${all.length - LISTED_MAX} more: see --json.`] : []
  return [...good, ...all.slice(0, LISTED_MAX).flatMap(linesOf), ...rest].map(escaped).join('\n')
}

function linesOf(finding: Finding): readonly string[] {
  const { level, text, action, runbook } = finding
  return [
    `${LEVEL_WORDS[level]}: ${text} ${action}`.trim(),
    ...summedSymptoms(finding).map(symptom => `  symptom: ${symptom.text}`),
    ...(runbook === null ? [] : [`  runbook: ${runbook.replace('/runbook', 'ops/RUNBOOK.md')}`]),
  ]
}
