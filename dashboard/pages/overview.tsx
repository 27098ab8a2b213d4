// The overview: health in words, where every shard is, the groups, what runs and what happened.

import type { Verdict } from '../../ops/health/verdict.ts'
import { type LastBackup, lastBackupOf } from '../../ops/views/last-backup.ts'
import type { ClusterView } from '../model/cluster-reader.ts'
import { type GroupView, groupsOf, shardsOf } from '../model/groups.ts'
import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import type { Point } from '../model/metrics-reader.ts'
import { configNotes, groupNotes, type Note } from '../model/notes.ts'
import { causeText, latestChanges, type Observation } from '../model/observations.ts'
import { upgradeNotes } from '../model/upgrade.ts'
import { page } from '../page.ts'
import { BackupPanel } from '../views/backup-panel.tsx'
import { VerdictView } from '../views/findings.tsx'
import { bytes, micros, plural, short, time, whole } from '../views/format.ts'
import { HandoffList } from '../views/handoff-list.tsx'
import { visible } from '../views/html.ts'
import { Empty, GroupTag, Panel, Table, Time } from '../views/layout.tsx'
import { stateText, toneOf } from '../views/node-state.ts'
import { cellsOf, shardMap } from '../views/shard-map.ts'
import { sparkline } from '../views/svg.ts'

export type OverviewModel = {
  readonly at: number
  readonly verdict: Verdict
  readonly notes: readonly Note[]
  readonly config: ClusterView['config']
  readonly lastBackup: LastBackup | null
  readonly groups: readonly GroupView[]
  readonly moving: readonly TrackedHandoff[]
  readonly events: readonly Observation[]
  readonly series: Readonly<Record<string, readonly Point[]>>
}

/** Rows beyond this are for the page of the groups. */
const GROUPS_SHOWN = 400
const EVENTS_SHOWN = 12

export const overview = page<OverviewModel>({
  path: '/overview',
  role: 'monitor',
  section: 'overview',
  title: () => 'Overview',
  isReloading: true,
  async load({ services }) {
    const { reader } = services
    const view = await reader.current()
    const groups = groupsOf(view)
    const moving = reader.handoffs.list().filter(({ phase }) => phase !== 'arrived')
    const lastBackup = lastBackupOf(view.nodes)
    const notes = [
      ...configNotes(view),
      ...upgradeNotes(view.nodes),
      ...groups.flatMap(group => groupNotes(group, reader.fleet.isManaged)),
    ]
    return {
      at: view.at,
      verdict: await reader.health.current(),
      notes,
      config: view.config,
      lastBackup,
      groups,
      moving,
      events: latestChanges(services.recorder.events(0), EVENTS_SHOWN),
      series: Object.fromEntries(groups.map(({ gid }) => [gid, reader.metrics.of(gid)])),
    }
  },
  json: model => {
    const groups = model.groups.map(({ held, ...group }) => ({ ...group, held: held.length }))
    const { series: _series, ...rest } = model
    const { status, headline, findings, notes } = model.verdict
    const good = status === 'good' ? [{ level: 'ok', text: headline, href: null }] : []
    const remarks = model.notes.map(note => ({ level: 'note', ...note }))
    return { ...rest, groups, findings: [...good, ...findings, ...notes, ...remarks] }
  },
  view: (_model, _context, part) => (
    <>
      <h1 class="unseen">Overview</h1>
      {part('health')}
      <div class="columns">
        <div>
          {part('map')}
          {part('groups')}
          {part('moving')}
        </div>
        <div>
          {part('config')}
          {part('backup')}
          {part('events')}
        </div>
      </div>
    </>
  ),
  parts: {
    health: ({ verdict, notes }) => <VerdictView verdict={verdict} notes={notes} />,
    map: ({ config, groups }) => (
      <Panel
        title="Shards"
        note={config === null ? undefined : `${whole(config.shards.length)}, one cell each`}
      >
        {config === null ? (
          <Empty>No configuration loaded yet.</Empty>
        ) : (
          shardMap({
            cells: cellsOf(config.shards, groups),
            href: shard => `/shards/${shard}`,
          })
        )}
      </Panel>
    ),
    groups: model => <Groups {...model} />,
    moving: ({ moving }) =>
      moving.length === 0 ? null : (
        <Panel title="In transit" note={plural(moving.length, 'shard')}>
          <HandoffList moving={moving.slice(0, 12)} />
        </Panel>
      ),
    config: ({ config }) => (
      <Panel title="Configuration">
        {config === null ? (
          <Empty>Not loaded yet.</Empty>
        ) : (
          <p>
            <a class="big" href={`/configs/${config.num}`}>
              {config.num}
            </a>{' '}
            {visible(causeText(config))}
          </p>
        )}
      </Panel>
    ),
    backup: ({ lastBackup, at }) => <BackupPanel last={lastBackup} nowMs={at} />,
    events: ({ events }) => (
      <Panel title="Recent events" note={<a href="/timeline?from=24h">all of the last day</a>}>
        {events.length === 0 ? <Empty>None in the last 7 days.</Empty> : <Events events={events} />}
      </Panel>
    ),
  },
})

export function Events({ events }: { readonly events: readonly Observation[] }) {
  return (
    <ul class="events">
      {events.map(({ at, text, href, kind }) => (
        <li class={kind}>
          <Time ms={at} text={time(at).slice(5)} /> <a href={href}>{visible(text)}</a>
        </li>
      ))}
    </ul>
  )
}

function Groups({ groups, series, at }: OverviewModel) {
  const head = [
    'Group',
    'Leader',
    'Replicas',
    ['Shards', 'num'],
    ['Keys', 'num'],
    ['Size', 'num'],
    ['Lag', 'num'],
    'Slots/s',
    'p99',
  ] as const
  return (
    <Panel title="Groups">
      <Table label="Groups" head={head}>
        {groups.slice(0, GROUPS_SHOWN).map(group => (
          <GroupRow group={group} points={series[String(group.gid)] ?? []} at={at} />
        ))}
      </Table>
    </Panel>
  )
}

function GroupRow(props: {
  readonly group: GroupView
  readonly points: readonly Point[]
  readonly at: number
}) {
  const { group, points, at } = props
  const last = points.at(-1)
  const isMaster = group.gid === 0
  return (
    <tr class={group.isMember || !group.isPlaced ? '' : 'aside'}>
      <th scope="row">
        {isMaster ? <a href="/groups/0">masters</a> : <GroupTag gid={group.gid} />}
      </th>
      <td>{group.leader === null ? <span class="bad">none</span> : group.leader.name}</td>
      <td>
        <Replicas group={group} at={at} />
      </td>
      <td class="num">{isMaster ? '' : whole(shardsOf(group))}</td>
      <td class="num">{isMaster ? '' : whole(group.keys)}</td>
      <td class="num">{isMaster ? '' : bytes(group.bytes)}</td>
      <td class="num">{whole(group.lag)}</td>
      <td class="trend">
        {sparkline(
          points.map(({ at: moment, instances }) => ({ at: moment, value: instances })),
          `slots per second of ${group.name}`,
        )}{' '}
        {last === undefined || last.instances === null ? '' : short(last.instances)}
      </td>
      <td class="num">{last === undefined || last.p99 === null ? '–' : micros(last.p99 * 1e6)}</td>
    </tr>
  )
}

/** One dot per replica; its state is in words as well. */
export function Replicas({ group, at }: { readonly group: GroupView; readonly at: number }) {
  return (
    <span class="replicas">
      {group.replicas.map(node => (
        <span class={`dot ${toneOf(node)}`} title={`${node.name}: ${stateText(node, at)}`}>
          <span class="unseen">{`${node.name} ${stateText(node, at)}; `}</span>
        </span>
      ))}{' '}
      {group.answering}/{group.replicas.length}
    </span>
  )
}
