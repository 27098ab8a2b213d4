// The audit log on the Settings page: who changed what, searchable and in pages, and its export.

import type { Audit } from '../auth/audit.ts'
import { type AuditEntry, resultText, searchOf } from '../auth/audit-entries.ts'
import { linkTo } from '../model/time-range.ts'
import { UTC, zoneNamed } from '../model/time-zone.ts'
import { time } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Table, Time } from './layout.tsx'
import { Paged } from './paged.tsx'

export type AuditLog = {
  /** The entries that match the search, newest first. */
  readonly entries: readonly AuditEntry[]
  /** Messages for the times that are invalid. */
  readonly ignored: readonly string[]
  /** Whether the file has older entries than those that can be shown. */
  readonly hasOlder: boolean
}

type PanelProps = {
  readonly log: AuditLog
  readonly query: URLSearchParams
  /** The name of the viewer's time zone. */
  readonly zone: string | undefined
}

export const ENTRIES_SHOWN = 100
export const EXPORT_PATH = '/audit-log.jsonl'
const ANCHOR = 'audit-log'
const SEARCH_FIELDS = ['audit', 'from', 'to']

export function auditLogOf(audit: Audit, query: URLSearchParams, now: number): AuditLog {
  const { matches, ignored } = searchOf(query, now)
  const entries = audit.newest(Number.POSITIVE_INFINITY).filter(matches)
  return { entries, ignored, hasOlder: audit.hasOlderLines }
}

export function AuditLogPanel(props: PanelProps) {
  const { log, query } = props
  const { entries, ignored, hasOlder } = log
  const address = { path: '/settings', query, anchor: ANCHOR }
  const isSearch = SEARCH_FIELDS.some(name => query.get(name)?.trim())
  const search = Object.fromEntries([...SEARCH_FIELDS, 'zone'].map(name => [name, query.get(name)]))
  return (
    <div id={ANCHOR}>
      <Panel
        title="Audit log"
        note="administrative acts through the dashboard, shardctl and the API, newest first"
      >
        <SearchForm {...props} />
        {ignored.length > 0 && (
          <p class="bad" role="alert">
            {visible(`Not applied: ${ignored.join('; ')}.`)}
          </p>
        )}
        {entries.length === 0 ? (
          <Empty>{isSearch ? 'No entry matches this search.' : 'Nothing yet.'}</Empty>
        ) : (
          <Paged
            name="entries"
            rows={entries}
            size={ENTRIES_SHOWN}
            address={address}
            view={rows => <Entries entries={rows} />}
          />
        )}
        <p class="buttons">
          {ignored.length === 0 && (
            <a href={linkTo(EXPORT_PATH, isSearch ? search : {})} download>
              {isSearch ? 'Export all matches' : 'Export the whole log'}
            </a>
          )}
          {hasOlder && <span class="dim">Older entries are only in the export.</span>}
        </p>
      </Panel>
    </div>
  )
}

/** Times that were sent stay in the zone in which they were meant. */
function SearchForm({ query, zone: own = UTC.name }: PanelProps) {
  const hasTimes = Boolean(query.get('from') || query.get('to'))
  const zone = hasTimes ? (zoneNamed(query.get('zone')) ?? UTC).name : own
  const typed = (name: string): string => query.get(name) ?? ''
  return (
    <form class="row" method="get" action={`/settings#${ANCHOR}`}>
      <input type="hidden" name="zone" value={zone} />
      <label>
        Who, address, what or result contains
        <input
          name="audit"
          type="search"
          value={typed('audit')}
          maxlength={200}
          spellcheck={false}
        />
      </label>
      <label>
        {`From (${zone})`}
        <input name="from" value={typed('from')} placeholder="7d or 2026-11-25 14:30" />
      </label>
      <label>
        To
        <input name="to" value={typed('to')} placeholder="now" />
      </label>
      <button type="submit">Search the log</button>
    </form>
  )
}

function Entries({ entries }: { readonly entries: readonly AuditEntry[] }) {
  return (
    <Table label="Audit log" head={['When', 'Who', 'Address', 'What', 'Result']}>
      {entries.map(entry => (
        <tr>
          <td>
            <Time ms={entry.at} text={time(entry.at)} />
          </td>
          <td class="wrap">{visible(entry.who)}</td>
          <td>{visible(entry.address ?? '')}</td>
          <td class="wrap">{visible(entry.what)}</td>
          <td class="wrap">{visible(resultText(entry))}</td>
        </tr>
      ))}
    </Table>
  )
}
