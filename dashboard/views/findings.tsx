// Shows the result of the health check: each root cause with what to do about it and a collapsed
// list of its symptoms, then the notes.

import { momentText } from '../../ops/cluster-state/client-text.ts'
import {
  type Finding,
  LEVEL_WORDS,
  type Verdict,
} from '../../ops/monitoring/alerts/findings/verdict.ts'
import { summedSymptoms } from '../../ops/monitoring/health/symptoms.ts'
import type { Note } from '../model/notes.ts'
import { linksOf } from '../model/remedies.ts'
import { Links } from './advice.tsx'
import { plural } from './format.ts'
import { visible } from './html.ts'
import { timed } from './times.tsx'

/** Causes beyond this number are collapsed, so that they do not push the page out of sight. */
const CAUSES_SHOWN = 3

export function VerdictView(props: { readonly verdict: Verdict; readonly notes: readonly Note[] }) {
  const { at, headline } = props.verdict
  const findings = props.verdict.findings.map(withEvidence)
  const notes = props.verdict.notes.map(withEvidence)
  const [first, ...others] = findings.slice(0, CAUSES_SHOWN)
  const folded = findings.slice(CAUSES_SHOWN)
  return (
    <ul class="findings">
      {first === undefined ? (
        <li class="finding ok" id="verdict">
          <b class="mark">Good</b> <span>{headline}</span>
        </li>
      ) : (
        <Cause finding={first} id="verdict" now={at} />
      )}
      {others.map(finding => (
        <Cause finding={finding} now={at} />
      ))}
      {folded.length === 0 ? null : (
        <li class="finding">
          <details>
            <summary>{plural(folded.length, 'more finding')}</summary>
            <Findings findings={folded} notes={[]} />
          </details>
        </li>
      )}
      {notes.map(finding => (
        <Cause finding={finding} />
      ))}
      {props.notes.map(noteView)}
    </ul>
  )
}

export function Findings(props: {
  readonly findings: readonly Finding[]
  readonly notes: readonly Note[]
}) {
  if (props.findings.length + props.notes.length === 0) return null
  return (
    <ul class="findings">
      {props.findings.map(finding => (
        <Cause finding={finding} />
      ))}
      {props.notes.map(noteView)}
    </ul>
  )
}

/** With `now`, it says since when the finding holds. */
type CauseProps = { readonly finding: Finding; readonly id?: string; readonly now?: number }

function Cause({ finding, id, now }: CauseProps) {
  const { level, text, action } = finding
  const isDated = (level === 'bad' || level === 'warn') && !text.includes(' since ')
  const symptoms = summedSymptoms(finding)
  return (
    <li class={`finding ${level}`} id={id}>
      <b class="mark">{LEVEL_WORDS[level]}</b>{' '}
      <div>
        <span class="cause">{timed(text)}</span> {timed(action)}
        <Links links={linksOf(finding)} />
        {now !== undefined && isDated && (
          <small class="since">{timed(` since ${momentText(finding.since, now)}`, now)}</small>
        )}
        {symptoms.length === 0 ? null : (
          <Folded summary={plural(symptoms.length, 'symptom')} findings={symptoms} />
        )}
      </div>
    </li>
  )
}

function Folded(props: { readonly summary: string; readonly findings: readonly Finding[] }) {
  return (
    <details>
      <summary>{props.summary}</summary>
      <ul>
        {props.findings.map(finding => (
          <li>
            {timed(finding.text)}
            <Links links={linksOf(finding)} />
          </li>
        ))}
      </ul>
    </details>
  )
}

function noteView(note: Note) {
  return (
    <li class="finding note">
      <b class="mark">{LEVEL_WORDS.note}</b>{' '}
      <div>
        {visible(note.text)}
        <Links links={linksOf({ href: note.href, action: note.text })} />
      </div>
    </li>
  )
}

/** A finding without a page of its own shows on its nodes, or else in the cluster's history. */
function withEvidence(finding: Finding): Finding {
  return { ...finding, href: finding.href ?? (finding.nodes.length > 0 ? '/nodes' : '/timeline') }
}
