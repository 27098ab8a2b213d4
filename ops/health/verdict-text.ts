// Formats a health verdict for a terminal.

import { escaped } from '../../server/process/log.ts'
import { type Finding, LEVEL_WORDS, type Verdict } from './verdict.ts'

export function verdictText({ status, headline, findings, notes }: Verdict): string {
  const good = status === 'good' ? [`Good: ${headline}`] : []
  return [...good, ...[...findings, ...notes].flatMap(linesOf)].map(escaped).join('\n')
}

function linesOf({ level, text, action, symptoms, runbook }: Finding): readonly string[] {
  return [
    `${LEVEL_WORDS[level]}: ${text} ${action}`.trim(),
    ...symptoms.map(symptom => `  symptom: ${symptom.text}`),
    ...(runbook === null ? [] : [`  runbook: ${runbook.replace('/runbook', 'ops/RUNBOOK.md')}`]),
  ]
}
