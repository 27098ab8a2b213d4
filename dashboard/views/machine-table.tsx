// Machines as a table, zone by zone.

import { certificateText, contactText, stateText } from '../../ops/cluster-state/machine-text.ts'
import {
  type FleetView,
  isSilent,
  type MachineView,
} from '../../server/client/shardmaster/fleet.ts'
import { type MachineSummary, naturally, runningNames } from '../model/machine-summary.ts'
import { CLOCK_OFFSET_MS_MIN, medianOffsetMs, troublesOf } from '../model/machines.ts'
import { bytes, plural, seconds } from './format.ts'
import { visible } from './html.ts'
import { GroupTag, Table } from './layout.tsx'

const HEAD = [
  'Machine',
  'State',
  'Last contact',
  'Replicas and services',
  ['Free space', 'num'],
  'Clock',
  'Certificate',
] as const

type Props = {
  readonly label: string
  readonly machines: readonly MachineView[]
  readonly summaries: readonly MachineSummary[]
  readonly fleet: FleetView
  readonly at: number
  /** The shardmasters no longer respond, so `fleet` does not tell how the machines are now. */
  readonly isOutdated: boolean
}

export function MachineTable({ label, machines, summaries, fleet, at, isOutdated }: Props) {
  const running = runningNames(summaries)
  const zones = [...new Set(machines.map(({ zone }) => zone))].sort(naturally)
  return (
    <div class="nodes machines">
      <Table label={label} head={HEAD}>
        {zones.map(zone => {
          const own = machines.filter(one => one.zone === zone)
          return (
            <>
              {zones.some(Boolean) && (
                <tr class="heading">
                  <th colspan={HEAD.length} scope="colgroup">
                    {visible(zone === '' ? 'No zone' : `Zone ${zone}`)}{' '}
                    <span class="dim">{plural(own.length, 'machine')}</span>
                  </th>
                </tr>
              )}
              {own
                .sort((one, other) => naturally(one.name, other.name))
                .map(machine =>
                  isOutdated && machine.state !== 'retired' ? (
                    <OutdatedRow machine={machine} summaries={summaries} />
                  ) : (
                    <Row
                      machine={machine}
                      fleet={fleet}
                      at={at}
                      isRunning={running.has(machine.name)}
                    />
                  ),
                )}
            </>
          )
        })}
      </Table>
    </div>
  )
}

export function machineHref(name: string): string {
  return `/machines/${encodeURIComponent(name)}`
}

function Row({
  machine,
  fleet,
  at,
  isRunning,
}: Pick<Props, 'fleet' | 'at'> & { readonly isRunning: boolean; readonly machine: MachineView }) {
  const { name } = machine
  // The last report of a silent machine is out of date.
  const last = isSilent(machine) ? null : machine.last
  const troubles = troublesOf(machine, fleet, at)
  return (
    <tr>
      <th scope="row">
        <a href={machineHref(name)}>{visible(name)}</a>
      </th>
      <td class={troubles.length > 0 ? 'state flagged' : 'state'}>
        {stateText(machine, at, isRunning)}
        {troubles.map(text => (
          <small>{text}</small>
        ))}
      </td>
      <td data-label="Last contact">{contactText(machine)}</td>
      <td class="holds">
        <Holdings machine={machine} />
      </td>
      <td data-label="Free space" class="num">
        {bytes(last?.totalBytes ? last.freeBytes : null)}
      </td>
      <td data-label="Clock">
        {last === null ? '–' : clockText(last.clockOffsetMs - medianOffsetMs(fleet))}
      </td>
      <td data-label="Certificate">{certificateText(machine, at)}</td>
    </tr>
  )
}

/** Has the state that the machine's replicas show, and no figure of its old report. */
function OutdatedRow(props: Pick<Props, 'summaries'> & { readonly machine: MachineView }) {
  const { machine, summaries } = props
  const summary = summaries.find(({ name }) => name === machine.name)
  return (
    <tr>
      <th scope="row">
        <a href={machineHref(machine.name)}>{visible(machine.name)}</a>
      </th>
      <td class={summary?.isHealthy ? 'state' : 'state flagged'}>
        {visible(summary?.state ?? 'unknown')}
      </td>
      <td data-label="Last contact">unknown</td>
      <td class="holds">
        <Holdings machine={machine} />
      </td>
      <td colspan={3} class="dim">
        unknown
      </td>
    </tr>
  )
}

function clockText(offsetMs: number): string {
  if (Math.abs(offsetMs) < CLOCK_OFFSET_MS_MIN) return 'in step'
  return `${seconds(Math.abs(offsetMs) / 1000)} ${offsetMs > 0 ? 'ahead' : 'behind'}`
}

function Holdings({ machine: { replicas, services, last } }: { readonly machine: MachineView }) {
  const gids = replicas.filter(({ order }) => order === 'run').map(({ gid }) => gid)
  const former = replicas.length - gids.length
  const fronts = last?.front === undefined ? [] : [last.front]
  const names = [...services, ...fronts.map(() => 'front')]
  const exits = [...(last?.replicas ?? []), ...(last?.services ?? []), ...fronts].reduce(
    (sum, { uncleanExits }) => sum + uncleanExits,
    0,
  )
  return (
    <>
      {gids
        .sort((one, other) => one - other)
        .map(gid => (
          <>
            {gid === 0 ? (
              <a class="tag g0" href="/groups/0">
                shardmaster
              </a>
            ) : (
              <GroupTag gid={gid} />
            )}{' '}
          </>
        ))}
      {gids.length + names.length === 0 ? '–' : names.join(' ')}
      {former > 0 && <small>{`${plural(former, 'former replica')} to delete`}</small>}
      {exits > 0 && <small>{plural(exits, 'unclean exit')}</small>}
    </>
  )
}
