// Converts the health check's findings into timeline states (episodes.ts) and into log lines.

import type { Finding, Verdict } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { statesOutage } from '../../ops/monitoring/health/ranking.ts'
import type { Log } from '../../server/process/log.ts'
import { type State, withoutNumbers } from './episodes.ts'

/** Alerts about the dashboard itself, which the recorder reports with its own events instead. */
const UNRECORDED = new Set(['Checking', 'NoRecentData', 'ShardglassNotRecording'])

/** How the log line of a finding begins. */
export const FINDING_LINE = 'finding: '

export function causesIn({ findings }: Verdict): readonly Finding[] {
  return findings.filter(({ condition }) => !UNRECORDED.has(condition))
}

/**
 * The timeline state of a finding. Its key ignores numbers, so a new event starts when the
 * diagnosis changes, but not when only a measurement does.
 */
export function stateOf(finding: Finding): State {
  const { key, level, text, href, gid, condition, action, symptoms, impact } = finding
  return {
    key: `${key} ${level} ${withoutNumbers(text)}`,
    kind: 'finding',
    level: level === 'bad' ? 'bad' : isExpected(finding) ? 'note' : 'warn',
    gids: gid === null ? unservedGroups(finding) : [gid],
    symptoms: symptoms.map(symptom => symptom.text),
    clients: symptoms.flatMap(
      symptom => /^\/clients\?token=(.+)/.exec(symptom.href ?? '')?.[1] ?? [],
    ),
    ...{ text, href, condition, action },
    ...(impact !== 'none' && { impact }),
  }
}

/** An outage of the whole view, such as a lost majority of machines, has its groups as symptoms. */
function unservedGroups(finding: Finding): number[] {
  if (!statesOutage(finding)) return []
  return [...new Set(finding.symptoms.filter(statesOutage).flatMap(({ gid }) => gid ?? []))]
}

function isExpected({ condition, level }: Finding): boolean {
  return condition === 'ShardglassStarting' && level === 'unknown'
}

/** Writes a log line when a finding begins, changes or is resolved. */
export class FindingLines {
  private readonly log: Log
  private readonly logged = new Map<string, Finding>()

  constructor(log: Log) {
    this.log = log
  }

  update(causes: readonly Finding[]): void {
    // A cause that has become the symptom of a worse cause is not resolved.
    const current = new Set(
      causes.flatMap(cause => [cause, ...cause.symptoms]).map(({ key }) => key),
    )
    for (const [key, { text, condition }] of this.logged) {
      if (current.has(key)) continue
      this.logged.delete(key)
      this.log('info', `resolved: ${text}`, { event: 'findingEnded', condition })
    }
    for (const cause of causes) {
      const { key, text, action, condition } = cause
      if (withoutNumbers(this.logged.get(key)?.text ?? '') === withoutNumbers(text)) continue
      this.logged.set(key, cause)
      this.log(isExpected(cause) ? 'info' : 'warn', `${FINDING_LINE}${text} ${action}`, {
        event: 'findingBegan',
        condition,
      })
    }
  }
}
