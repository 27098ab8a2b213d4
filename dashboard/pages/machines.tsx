// The machines of a cluster with agents, the controller's work and its history; and one machine.

import { distinctWork } from '../../ops/cluster-state/machine-text.ts'
import { lockedOut } from '../../ops/cluster-state/model/readmission.ts'
import { periodText } from '../../server/base/duration.ts'
import type { FleetView, HistoryEntry, MachineView } from '../../server/client/shardmaster/fleet.ts'
import { fleetTraceId } from '../../server/telemetry/otlp/span-model.ts'
import { groupsOf } from '../model/groups.ts'
import {
  type MachineSummary,
  machineSummaries,
  naturally,
  runningNames,
} from '../model/machine-summary.ts'
import { usagePoint } from '../model/machine-usage.ts'
import { type Headline, headlineOf, sentence, troublesOf } from '../model/machines.ts'
import { type NextSteps, nextStepsOf } from '../model/next-steps.ts'
import { clusterOf } from '../model/node-status.ts'
import { RECORDED_RANGE, rangeOf } from '../model/time-range.ts'
import { Missing, page } from '../page.ts'
import type { Services } from '../services.ts'
import { Advice } from '../views/advice.tsx'
import { Changes } from '../views/change-editor.tsx'
import { AddGroup, FleetForm, Readmit } from '../views/fleet-forms.tsx'
import { ago, bytes, plural, time } from '../views/format.ts'
import { visible } from '../views/html.ts'
import { Empty, Notice, Panel, Table, Time } from '../views/layout.tsx'
import { healthyText, MachineCards, MachineGrid } from '../views/machine-cards.tsx'
import { MachineTable } from '../views/machine-table.tsx'
import { NextStepsPanel } from '../views/next-steps.tsx'
import { Offer } from '../views/offer.tsx'
import { Ignored } from '../views/search-fields.tsx'
import { UsageCharts, type UsageHistory } from '../views/usage-charts.tsx'

type MachinesModel = {
  /** When `fleet` was read, in ms since 1970. */
  readonly at: number
  readonly headline: Headline
  /** Null in a cluster without agents, and while no shardmaster has responded. */
  readonly fleet: FleetView | null
  /** The shardmasters no longer respond, and `fleet` is their last view. */
  readonly isOutdated: boolean
  readonly cluster: string | null
  readonly summaries: readonly MachineSummary[]
  readonly nextSteps: NextSteps | null
}

/** With more machines, those in trouble come first and the full table is collapsed. */
const MACHINES_AT_A_GLANCE = 12
const NO_AGENTS =
  'No machine of this cluster runs an agent: its nodes are started by hand, by a Procfile or in containers, and an operator replaces a lost replica. A cluster of shardglass serve knows its machines and repairs itself; docs/operate/deploy.md shows how to set one up.'

async function modelOf({ reader, nowMs }: Services): Promise<MachinesModel> {
  const view = await reader.current()
  const { at, error, isManaged } = reader.fleet
  const fleet = isManaged ? reader.fleet.view : null
  const groups = groupsOf(view)
  const model = {
    at,
    fleet,
    isOutdated: error !== null,
    cluster: clusterOf(view.nodes),
    summaries: machineSummaries(reader, groups),
    nextSteps: nextStepsOf(reader),
  }
  if (error !== null || !Number.isFinite(at)) {
    const shown =
      fleet === null
        ? ''
        : ` Nothing is repaired meanwhile. The machines and their replicas are listed as of ${ago(at, nowMs())}.`
    const text = `Cannot read the machines from the shardmasters (${error ?? 'no response yet'}).${shown}`
    return { ...model, headline: { level: 'warn', text } }
  }
  if (fleet === null) return { ...model, headline: { level: 'note', text: NO_AGENTS } }
  return { ...model, headline: headlineOf(fleet, groups, at, runningNames(model.summaries)) }
}

export const machinesPage = page<MachinesModel>({
  path: '/machines',
  role: 'monitor',
  section: 'machines',
  title: () => 'Machines',
  load: ({ services }) => modelOf(services),
  view: ({ fleet }, _context, part) => (
    <>
      <h1>Machines</h1>
      {part('state')}
      {part('machines')}
      {fleet !== null && (
        <Offer>
          <Controls fleet={fleet} />
        </Offer>
      )}
      {part('history')}
    </>
  ),
  parts: {
    state: ({ headline, fleet, nextSteps, isOutdated }) => (
      <>
        <Notice level={headline.level}>
          <Advice text={headline.text} page="/machines" />
        </Notice>
        <NextStepsPanel steps={nextSteps} />
        {fleet !== null && !isOutdated && <Pending fleet={fleet} />}
      </>
    ),
    machines: ({ fleet, at, summaries, isOutdated }) =>
      fleet === null ? (
        <Panel
          title="Hosts"
          note={`${healthyText(summaries)}; open one for its CPU, memory and disk`}
        >
          <MachineCards machines={summaries} />
        </Panel>
      ) : (
        <Machines fleet={fleet} at={at} summaries={summaries} isOutdated={isOutdated} />
      ),
    history: ({ fleet, cluster }) => fleet && <History entries={fleet.history} cluster={cluster} />,
  },
})

function Controls({ fleet }: { readonly fleet: FleetView }) {
  return (
    <div class="halves">
      <Panel title="Controller" note="every change is previewed first">
        {fleet.pausedBy === null ? (
          <FleetForm op="pause" button="Pause" />
        ) : (
          <FleetForm op="resume" button="Resume" />
        )}
        <FleetForm op="repairAfter" button="Change">
          <label>
            Repair a replica that is down for
            <input name="for" required size={12} value={periodText(fleet.repairAfterMs)} />
          </label>
        </FleetForm>
        <p class="dim">
          Its <a href="/shards">balancer</a> has a switch of its own.
        </p>
      </Panel>
      <Changes>
        <AddGroup />
      </Changes>
      <Readmit names={lockedOut(fleet).toSorted(naturally)} />
    </div>
  )
}

const WORK_ORDER = ['blocked', 'running', 'waiting']
/** The other purposes are plain as they are. */
const PURPOSES: Readonly<Record<string, string>> = {
  follow: 'apply a change',
  spread: 'spread the copies',
  'even-out': 'even out machines',
  group: 'add a group',
}

function Pending({ fleet: { applicants, work } }: { readonly fleet: FleetView }) {
  const why = (reason: string) => (
    <td class="wrap">
      <Advice text={sentence(reason)} page="/machines" />
    </td>
  )
  const ranked = distinctWork(work).toSorted(
    (one, other) => WORK_ORDER.indexOf(one.state) - WORK_ORDER.indexOf(other.state),
  )
  return (
    <>
      {applicants.length > 0 && (
        <Panel title="Not admitted" class="stacked">
          <Table label="Machines that are not admitted" head={['Machine', 'State', 'Why']}>
            {applicants.map(({ name, state, reason }) => (
              <tr>
                <td>{visible(name)}</td>
                <td class="warn">{state}</td>
                {why(reason)}
              </tr>
            ))}
          </Table>
        </Panel>
      )}
      {work.length > 0 && (
        <Panel title="Work of the controller" class="stacked">
          <Table label="Work of the controller" head={['State', 'Purpose', 'What']}>
            {ranked.map(({ state, purpose, reason }) => (
              <tr>
                <td class={state === 'blocked' ? 'bad' : ''}>{state}</td>
                <td>{PURPOSES[purpose] ?? purpose.replace('-', ' ')}</td>
                {why(reason)}
              </tr>
            ))}
          </Table>
        </Panel>
      )}
    </>
  )
}

function Machines({
  fleet,
  at,
  summaries,
  isOutdated,
}: Pick<MachinesModel, 'at' | 'summaries' | 'isOutdated'> & { readonly fleet: FleetView }) {
  const present = fleet.machines.filter(({ state }) => state !== 'retired')
  const retired = fleet.machines.filter(({ state }) => state === 'retired')
  const isDown = ({ name }: MachineView): boolean =>
    summaries.some(one => one.name === name && one.level === 'bad')
  const troubled = present.filter(
    one => one.state !== 'active' || troublesOf(one, fleet, at).length > 0 || isDown(one),
  )
  const table = (label: string, machines: readonly MachineView[]) => (
    <MachineTable
      label={label}
      machines={machines}
      fleet={fleet}
      at={at}
      summaries={summaries}
      isOutdated={isOutdated}
    />
  )
  return (
    <>
      {present.length > MACHINES_AT_A_GLANCE && troubled.length > 0 && (
        <Panel title="Need attention">{table('Machines that need attention', troubled)}</Panel>
      )}
      <Panel
        title={plural(present.length, 'machine')}
        note="open one for its CPU, memory and disk, or to drain or remove it"
      >
        {present.length > MACHINES_AT_A_GLANCE ? (
          <>
            <MachineGrid machines={summaries} />
            <details>
              <summary>Show all as a table</summary>
              {table('Machines', present)}
            </details>
          </>
        ) : (
          table('Machines', present)
        )}
      </Panel>
      {retired.length > 0 && (
        <details class="panel">
          <summary>{plural(retired.length, 'retired machine')}</summary>
          {table('Retired machines', retired)}
        </details>
      )}
    </>
  )
}

function History(props: {
  readonly entries: readonly HistoryEntry[]
  readonly cluster: string | null
}) {
  const { entries, cluster } = props
  return (
    <Panel
      title="History"
      note={<a href="/timeline?from=7d&kind=machine">earlier</a>}
      class="stacked"
    >
      {entries.length === 0 ? (
        <Empty>Nothing has happened yet.</Empty>
      ) : (
        <Table label="History" head={['Time', 'By', 'What and why']}>
          {entries.map(entry => (
            <tr>
              <td>
                <Time ms={entry.at} text={time(entry.at).slice(5)} />
              </td>
              <td>{visible(entry.actor)}</td>
              <td class="wrap">
                <p>
                  {visible(sentence(entry.reason))}{' '}
                  {cluster !== null && (
                    <a href={`/traces/${fleetTraceId(cluster, entry)}`}>trace</a>
                  )}
                </p>
              </td>
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  )
}

type MachineModel = UsageHistory &
  Pick<MachinesModel, 'headline' | 'isOutdated'> & {
    readonly at: number
    readonly name: string
    readonly fleet: FleetView | null
    /** Its summary; none if it is retired. */
    readonly summaries: readonly MachineSummary[]
    /** The machine's registry entries: several if it has lost its disk. */
    readonly records: readonly MachineView[]
  }

export const machinePage = page<MachineModel>({
  path: '/machines/{name}',
  role: 'monitor',
  section: 'machines',
  title: ({ name }) => `Machine ${name}`,
  range: () => RECORDED_RANGE,
  async load({ services, params: { name = '' }, query }) {
    const { fleet, at, headline, isOutdated, summaries: all } = await modelOf(services)
    const summaries = all.filter(one => one.name === name)
    const records = fleet?.machines.filter(one => one.name === name) ?? []
    if (summaries.length + records.length === 0)
      return new Missing(404, 'There is no such machine.')
    const range = rangeOf(query, services.nowMs())
    const { samples, stepMs } = await services.recorder.samples(range.from, range.to)
    const usage = samples.map(sample => usagePoint(sample.at, sample.machines?.[name]))
    return { at, name, fleet, headline, isOutdated, records, summaries, range, stepMs, usage }
  },
  json: ({ at, records, usage }) => ({ at, records, usage }),
  view: (model, _context, part) => (
    <>
      <div class="title-row">
        <h1>{visible(`Machine ${model.name}`)}</h1>
        {model.summaries.some(({ replicas }) => replicas.length > 0) && (
          <p>
            <a href={`/nodes?machine=${encodeURIComponent(model.name)}`}>Nodes on this machine</a>
          </p>
        )}
      </div>
      <Ignored fields={model.range.ignored} />
      {part('machine')}
      {part('usage')}
      <Offer>
        {model.fleet !== null && (
          <Readmit names={lockedOut(model.fleet).filter(name => name === model.name)} />
        )}
        <MachineControls {...model} />
      </Offer>
    </>
  ),
  parts: {
    usage: model => <UsageCharts {...model} />,
    machine: ({ records, fleet, at, summaries, headline, isOutdated }) =>
      fleet === null || records.length === 0 ? (
        <Panel title="State">
          <MachineCards machines={summaries} />
        </Panel>
      ) : (
        <div>
          {isOutdated && <Notice level={headline.level}>{visible(headline.text)}</Notice>}
          {records.map(machine => (
            <Panel title={`Id ${machine.id}`} note={visible(detailsText(machine))}>
              <MachineTable
                label={`Id ${machine.id}`}
                machines={[machine]}
                fleet={fleet}
                at={at}
                summaries={summaries}
                isOutdated={isOutdated}
              />
            </Panel>
          ))}
        </div>
      ),
  },
})

function detailsText({ host, basePort, last }: MachineView): string {
  const reported =
    last === null ? '' : `, version ${last.version}, disk ${bytes(last.totalBytes || null)}`
  return `${host}, base port ${basePort}${reported}`
}

function MachineControls({ name, records, summaries, at }: MachineModel) {
  const present = records.filter(({ state }) => state !== 'retired')
  if (present.length === 0) return null
  // `shardctl drain` marks replicas without telling the registry.
  const isDrained =
    present.some(({ drainedUntil }) => drainedUntil > at) ||
    summaries.some(({ replicas }) => replicas.some(({ isDraining }) => isDraining))
  return (
    <div class="halves">
      <Panel title="Reboot it">
        <p class="dim">
          A drain checks that every group keeps its quorum, hands over leadership, and holds off
          repair, so that a reboot moves nothing.
        </p>
        <FleetForm op="drain" button="Drain" fields={{ name }}>
          <label>
            For
            <input name="for" required size={8} value="30min" />
          </label>
        </FleetForm>
        {isDrained && <FleetForm op="drain" button="End the drain" fields={{ name, for: '0' }} />}
      </Panel>
      <Panel title="Remove it">
        <p class="dim">
          The controller moves its replicas and services away, then retires it. Until then you can
          undo this.
        </p>
        {present.some(({ state }) => state === 'active') ? (
          <FleetForm op="decommission" button="Decommission" fields={{ name }} />
        ) : (
          <FleetForm op="recommission" button="Undo the decommission" fields={{ name }} />
        )}
      </Panel>
    </div>
  )
}
