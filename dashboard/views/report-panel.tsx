// The form that downloads a support report.

import type { Session } from '../auth/session.ts'
import { whole } from './format.ts'
import { Csrf, Panel } from './layout.tsx'

export const REPORT_PATH = '/settings/report'
/** For each retention class, the latest first. This bounds the size of a report. */
export const REPORT_SPANS_MAX = 20_000
/** How far back the traces of a report may go → its label. */
export const REPORT_AGES: ReadonlyMap<string, string> = new Map([
  ['7d', '7 days'],
  ['24h', '24 hours'],
  ['1h', 'hour'],
])

export function ReportPanel({ session }: { readonly session: Session }) {
  return (
    <Panel title="Support report" note="one .tar.gz, to attach to a bug report">
      <p>
        Findings, the status and metrics of every node, recent configurations, and traces. It has
        addresses, paths and the names of tokens, but <b>no keys, values or secrets</b>.
      </p>
      <form class="row" method="post" action={REPORT_PATH}>
        <Csrf session={session} />
        <label>
          Traces of the last
          <select name="since">
            {[...REPORT_AGES].map(([age, text]) => (
              <option value={age}>{text}</option>
            ))}
          </select>
        </label>
        <button type="submit">Download report</button>
      </form>
      <p class="dim">
        {`Collecting can take a minute. It takes the latest ${whole(REPORT_SPANS_MAX)} spans of each class, and its README.txt lists what did not respond.`}
      </p>
    </Panel>
  )
}
