// What the pages of clients and keyspaces say above their figures: findings, and missing nodes.

import type { Names } from '../../ops/cluster-state/names.ts'
import type { Coverage } from '../../ops/cluster-state/node-reports.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { Findings } from './findings.tsx'
import { plural } from './format.ts'
import { visible } from './html.ts'
import { Notice } from './layout.tsx'

/** Further findings are folded, so that they do not push the figures out of sight. */
const FINDINGS_SHOWN = 4

export function ClientFindings(props: {
  readonly findings: readonly Finding[]
  readonly missing: Coverage['missing']
  readonly names: Names
}) {
  const { findings, missing, names } = props
  const folded = findings.slice(FINDINGS_SHOWN)
  return (
    <>
      <Findings findings={findings.slice(0, FINDINGS_SHOWN)} notes={[]} />
      {folded.length > 0 && (
        <details class="panel">
          <summary>{plural(folded.length, 'more finding')}</summary>
          <Findings findings={folded} notes={[]} />
        </details>
      )}
      {missing.slice(0, 1).map(({ url, error }) => (
        <Notice level="note">
          <p>
            {visible(
              `The current figures leave out ${plural(missing.length, 'node')}. ${names.node(url)}: ${error}. `,
            )}
            <a href="/nodes">All nodes</a>
          </p>
        </Notice>
      ))}
    </>
  )
}
