// The audit log on the Settings page: who changed what, searchable and in pages.

import type { Audit, AuditEntry } from '../auth/audit.ts'
import { time } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Table, Time } from './layout.tsx'
import { Paged } from './paged.tsx'

export type AuditLog = {
  /** Those that contain every word of the search, in any case; newest first. */
  readonly entries: readonly AuditEntry[]
  readonly search: string
  /** The log's file, if it has older entries than those that can be shown. */
  readonly olderIn: string | null
}

export const ENTRIES_SHOWN = 100
const ANCHOR = 'audit-log'

export function auditLogOf(audit: Audit, query: URLSearchParams): AuditLog {
  const search = query.get('audit')?.trim() ?? ''
  const words = search.toLowerCase().split(/\s+/)
  const entries = audit.newest(Number.POSITIVE_INFINITY).filter(entry => {
    const text = `${entry.who} ${entry.what} ${resultText(entry)}`.toLowerCase()
    return words.every(word => text.includes(word))
  })
  return { entries, search, olderIn: audit.hasOlderLines ? audit.path : null }
}

export function AuditLogPanel({
  log,
  query,
}: {
  readonly log: AuditLog
  readonly query: URLSearchParams
}) {
  const { entries, search, olderIn } = log
  const address = { path: '/settings', query, anchor: ANCHOR }
  return (
    <div id={ANCHOR}>
      <Panel
        title="Audit log"
        note="what was done through the dashboard, and all changes of tokens, newest first"
      >
        <form class="row" method="get" action={`/settings#${ANCHOR}`}>
          <label>
            Who, what or result contains
            <input name="audit" type="search" value={search} maxlength={200} spellcheck={false} />
          </label>
          <button type="submit">Search the log</button>
        </form>
        {entries.length === 0 ? (
          <Empty>{search === '' ? 'Nothing yet.' : 'No entry has all these words.'}</Empty>
        ) : (
          <Paged
            name="entries"
            rows={entries}
            size={ENTRIES_SHOWN}
            address={address}
            view={rows => <Entries entries={rows} />}
          />
        )}
        {olderIn !== null && (
          <p class="dim">
            Older entries are neither shown nor searched. They are in{' '}
            <code>{visible(olderIn)}</code> on this dashboard's machine.
          </p>
        )}
      </Panel>
    </div>
  )
}

function Entries({ entries }: { readonly entries: readonly AuditEntry[] }) {
  return (
    <Table label="Audit log" head={['When', 'Who', 'What', 'Result']}>
      {entries.map(entry => (
        <tr>
          <td>
            <Time ms={entry.at} text={time(entry.at)} />
          </td>
          <td class="wrap">{visible(entry.who)}</td>
          <td class="wrap">{visible(entry.what)}</td>
          <td class="wrap">{visible(resultText(entry))}</td>
        </tr>
      ))}
    </Table>
  )
}

function resultText({ result }: AuditEntry): string {
  return result === 'begun' ? 'started; outcome unknown' : result
}
