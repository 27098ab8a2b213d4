// Formats a health verdict for a terminal.

import { escaped } from '../../server/process/log.ts'
import { type Finding, LEVEL_WORDS, type Verdict } from '../alerts/findings/verdict.ts'

/** More findings would push the first one off the screen. */
const LISTED_MAX = 10

export function verdictText({ status, headline, findings, notes }: Verdict): string {
  const good = status === 'good' ? [`Good: ${headline}`] : []
  const all = [...findings, ...notes]
  const rest = all.length > LISTED_MAX ? [`And ${all.length - LISTED_MAX} more: see --json.`] : []
  return [...good, ...all.slice(0, LISTED_MAX).flatMap(linesOf), ...rest].map(escaped).join('\n')
}

function linesOf({ level, text, action, symptoms, runbook }: Finding): readonly string[] {
  return [
    `${LEVEL_WORDS[level]}: ${text} ${action}`.trim(),
    ...symptoms.map(symptom => `  symptom: ${symptom.text}`),
    ...(runbook === null ? [] : [`  runbook: ${runbook.replace('/runbook', 'ops/RUNBOOK.md')}`]),
  ]
}
