// The verdict's findings as states of the timeline, and as log lines.

import type { Finding, Verdict } from '../../ops/health/verdict.ts'
import type { Log } from '../../server/process/log.ts'
import { type State, withoutNumbers } from './episodes.ts'

/** Conditions about the dashboard itself, which the recorder reports with its own events. */
const UNRECORDED = new Set(['Checking', 'NoRecentData', 'ShardglassNotRecording'])

export function causesIn({ findings }: Verdict): readonly Finding[] {
  return findings.filter(({ condition }) => !UNRECORDED.has(condition))
}

/** A finding starts a new event when its diagnosis changes, but not when only its numbers do. */
export function stateOf(finding: Finding): State {
  const { key, level, text, href, gid, condition, action, symptoms } = finding
  return {
    key: `${key} ${level} ${withoutNumbers(text)}`,
    kind: 'finding',
    level: level === 'bad' ? 'bad' : 'warn',
    gids: gid === null ? [] : [gid],
    symptoms: symptoms.map(symptom => symptom.text),
    ...{ text, href, condition, action },
  }
}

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
      this.log('warn', `finding: ${text} ${action}`, { event: 'findingBegan', condition })
    }
  }
}
