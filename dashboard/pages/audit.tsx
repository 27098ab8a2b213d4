// The audit's results: violations with their evidence, what was checked, and what was not seen.

import type { AuditReport, LogCoverage, Violation } from '../../ops/archive/audit/report.ts'
import { isOpen } from '../../ops/archive/audit/violations.ts'
import {
  checkCells,
  slotsText,
  summaryOf,
  unseenText,
  WORDING,
} from '../../ops/archive/audit/wording.ts'
import type { Session } from '../auth/session.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { wholeParam } from '../model/params.ts'
import { type Action, type Outcome, type PageContext, page } from '../page.ts'
import { ago, plural, time, whole } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Csrf, GroupTag, Notice, Panel, Table } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'
import { Paged } from '../views/paged.tsx'
import { timed } from '../views/times.tsx'

const LEVELS = { clean: 'ok', violated: 'bad', unknown: 'warn' } as const
const LOGS_SHOWN = 200
const NO_AUDIT = 'The archive has no audit, so nothing is checked.'

export const auditPage = page<ArchiveResult<AuditReport>>({
  path: '/audit',
  role: 'reader',
  section: 'audit',
  title: () => 'Audit',
  load: ({ services, session }) =>
    queryArchive(services.clients.of(session.token).archive, archive => archive.audit()),
  json: ({ value, problem }) => ({ audit: value, problem }),
  view: ({ value }, { session }, part) => (
    <>
      <h1>Audit</h1>
      {part('violations')}
      <Offer>
        <Acknowledge open={value?.violations.filter(isOpen) ?? []} session={session} />
      </Offer>
      {part('coverage')}
    </>
  ),
  parts: {
    violations: result =>
      result.value === null ? (
        <Notice level="warn">{visible(result.problem ?? NO_AUDIT)}</Notice>
      ) : (
        <OpenViolations report={result.value} />
      ),
    coverage: ({ value }, { query }) => (
      <>
        {value === null ? null : <Checks report={value} />}
        {value === null ? null : <Logs report={value} query={query} />}
        {value?.violations.map(one => (isOpen(one) ? null : <ViolationPanel violation={one} />))}
      </>
    ),
  },
})

function OpenViolations({ report }: { readonly report: AuditReport }) {
  const { status, text, isPartial } = summaryOf(report)
  return (
    <>
      <Notice level={isPartial ? 'note' : LEVELS[status]}>{text}</Notice>
      {report.problem === null ? null : <Notice level="warn">{visible(report.problem)}</Notice>}
      {report.violations.filter(isOpen).map(one => (
        <ViolationPanel violation={one} />
      ))}
    </>
  )
}

function ViolationPanel({ violation }: { readonly violation: Violation }) {
  const { id, check, summary, evidence, firstAt, lastAt, occurrences, acknowledged } = violation
  const repeats = occurrences > 1 ? `; ${plural(occurrences, 'time')} until ${time(lastAt)}` : ''
  return (
    <Panel
      title={`Violation ${id}: ${summary}`}
      note={timed(`at ${time(firstAt)} UTC${repeats}`)}
      class={acknowledged === null ? 'danger' : ''}
    >
      {evidence.map(({ traceId, node, claim }) => (
        <p>
          <a href={`/traces/${encodeURIComponent(traceId)}`}>{visible(`Evidence from ${node}`)}</a>
          {visible(`: ${claim}`)}
        </p>
      ))}

      <p>
        {acknowledged === null ? (
          <>
            <b>What to do:</b> {WORDING[check].remedy}
          </>
        ) : (
          timed(`Acknowledged by ${acknowledged.by} at ${time(acknowledged.at)} UTC.`)
        )}
      </p>
    </Panel>
  )
}

/** The form holds the session's CSRF secret, so it cannot be in a live part: viewers share those. */
function Acknowledge(props: { readonly open: readonly Violation[]; readonly session: Session }) {
  const { open, session } = props
  if (open.length === 0) return null
  return (
    <Panel title="Acknowledge" note="ends the alert; a violation that continues is opened again">
      <form class="buttons" method="post" action="/audit/acknowledge">
        <Csrf session={session} />
        {open.map(({ id }) => (
          <button type="submit" name="id" value={String(id)}>
            {`Acknowledge violation ${id}`}
          </button>
        ))}
      </form>
    </Panel>
  )
}

function Checks({ report }: { readonly report: AuditReport }) {
  return (
    <Panel title="What was checked" note={timed(`since ${time(report.since)} UTC`)}>
      <Table label="Checks" head={['Rule', 'Checked', 'Not seen', ['Open violations', 'num']]}>
        {report.checks.map(one => {
          const [rule, checked, unseen] = checkCells(one)
          return (
            <tr>
              <th scope="row">{rule}</th>
              <td>{checked}</td>
              <td>{unseen}</td>
              <td class={one.open > 0 ? 'num bad' : 'num'}>{one.open}</td>
            </tr>
          )
        })}
      </Table>
      <p class="dim">
        Missing evidence is not a violation: a node that crashes loses its last spans, and an
        overloaded one drops some.
      </p>
    </Panel>
  )
}

function Logs({ report, query }: { readonly report: AuditReport } & Pick<PageContext, 'query'>) {
  const { logs, at } = report
  if (logs.length === 0) return null
  const head = ['Group', 'Slots', 'Checked', 'Not seen', 'Last report', 'States compared'] as const
  const table = (rows: readonly LogCoverage[]) => (
    <Table label="Coverage by log" head={head}>
      {rows.map(log => (
        <tr>
          <th scope="row">
            {log.gid === 0 ? <a href="/groups/0">shardmasters</a> : <GroupTag gid={log.gid} />}
          </th>
          <td>{slotsText(log)}</td>
          <td>{whole(log.checked)}</td>
          <td>{unseenText(log)}</td>
          <td>{log.reportedAt === null ? 'never' : ago(log.reportedAt, at)}</td>
          <td>{log.comparedAt === null ? 'never' : ago(log.comparedAt, at)}</td>
        </tr>
      ))}
    </Table>
  )
  const address = { path: '/audit', query }
  return (
    <Panel title="Coverage by log" note="a recovery or a reset gives a group another log">
      <Paged name="logs" rows={logs} size={LOGS_SHOWN} address={address} view={table} />
    </Panel>
  )
}

export const acknowledgeAction: Action = {
  path: '/audit/acknowledge',
  role: 'admin',
  async run({ services, session }, form) {
    const id = wholeParam(form.get('id'), 1, Number.MAX_SAFE_INTEGER)
    if (id === null) return failure(400, 'Choose a violation.')
    const { archive } = services.clients.of(session.token)
    const absent = `There is no violation ${id}.`
    const { value, problem } = await services.audit.around(
      session.grant.name,
      `acknowledge audit violation ${id}`,
      () => queryArchive(archive, client => client.acknowledge(id)),
      result => (result.value === null ? `refused: ${result.problem ?? absent}` : 'done'),
    )
    if (value !== null) return { type: 'go', to: '/audit' }
    return problem === null ? failure(404, absent) : failure(503, problem)
  },
}

function failure(status: number, text: string): Outcome {
  const body = (
    <>
      <h1>The violation was not acknowledged</h1>
      <Notice level="warn">{visible(text)}</Notice>
      <p>
        <a href="/audit">Back</a>
      </p>
    </>
  )
  return { type: 'show', status, section: 'audit', title: 'Request failed', body }
}
