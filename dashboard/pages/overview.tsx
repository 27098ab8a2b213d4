// The overview answers "are clients well?": the verdict, the clients' traffic, and then the machines
// and groups that serve it.

import { scheduleStatus } from '../../ops/cluster-state/backup-schedule.ts'
import { type LastBackup, lastBackupOf } from '../../ops/cluster-state/last-backup.ts'
import type { TopClient } from '../../ops/monitoring/alerts/findings/client-findings.ts'
import type { Verdict } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { hasRole } from '../auth/gate.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import { loadOf } from '../model/group-load.ts'
import { type GroupView, groupsOf } from '../model/groups.ts'
import { type GuideModel, guideModel, sampleAccess } from '../model/guide-steps.ts'
import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import { foremost, type IncidentEntry, incidentsOf } from '../model/incidents.ts'
import { type MachineSummary, machineSummaries } from '../model/machine-summary.ts'
import { movesOf } from '../model/moves.ts'
import { hasHeardShardmaster } from '../model/node-status.ts'
import { configNotes, groupNotes, type Note } from '../model/notes.ts'
import { causeText, latestChanges, type Observation } from '../model/observations.ts'
import { type Picture, pictureOf } from '../model/picture.ts'
import { type TrafficPoint, trafficOf } from '../model/traffic.ts'
import { upgradeNotes } from '../model/upgrade.ts'
import { type PageContext, page } from '../page.ts'
import { BackupPanel } from '../views/backup-panel.tsx'
import { ChangeList, IncidentList } from '../views/change-list.tsx'
import { UndoLink } from '../views/config-views.tsx'
import { VerdictView } from '../views/findings.tsx'
import { whole } from '../views/format.ts'
import { GroupTable } from '../views/group-table.tsx'
import { GuideForm, GuidePanel } from '../views/guide.tsx'
import { visible } from '../views/html.ts'
import { Empty, Panel } from '../views/layout.tsx'
import { Moves } from '../views/moves.tsx'
import { Offer } from '../views/offer.tsx'
import { PictureGroups, PictureMachines, PicturePanel } from '../views/picture.tsx'
import { plainCause } from '../views/plain-words.ts'
import { TopClients } from '../views/top-clients.tsx'
import { TREND_MS, TrafficTiles } from '../views/traffic-tiles.tsx'

export type OverviewModel = {
  readonly at: number
  readonly verdict: Verdict
  /** Null once the cluster has users' keys. */
  readonly guide: GuideModel | null
  readonly notes: readonly Note[]
  readonly config: ClusterView['config']
  readonly lastBackup: LastBackup | null
  readonly groups: readonly GroupView[]
  readonly moving: readonly TrackedHandoff[]
  readonly events: readonly Observation[]
  readonly incidents: readonly IncidentEntry[]
  readonly traffic: readonly TrafficPoint[]
  readonly clients: readonly TopClient[]
  readonly machines: readonly MachineSummary[]
  readonly picture: Picture
}

const GROUPS_SHOWN = 8
const EVENTS_SHOWN = 12
const INCIDENTS_SHOWN = 3

export const overview = page<OverviewModel>({
  path: '/overview',
  role: 'monitor',
  section: 'overview',
  title: () => 'Overview',
  isReloading: true,
  async load(context) {
    const { services } = context
    const { reader, recorder, nowMs } = services
    const view = await reader.current()
    const groups = groupsOf(view)
    const moving = reader.handoffs.list().filter(({ phase }) => phase !== 'arrived')
    const lastBackup = lastBackupOf(view.nodes)
    const notes = [
      ...configNotes(view),
      ...upgradeNotes(view.nodes),
      ...groups.flatMap(group => groupNotes(group, reader.fleet.isManaged)),
    ]
    const verdict = await reader.health.current()
    const { samples } = await recorder.samples(nowMs() - TREND_MS, nowMs())
    const events = recorder.events(0)
    const machines = machineSummaries(reader, groups)
    return {
      at: view.at,
      verdict,
      guide: await guideOf(context),
      notes,
      config: view.config,
      lastBackup,
      groups,
      moving,
      events: latestChanges(events, EVENTS_SHOWN),
      incidents: foremost(incidentsOf(events, nowMs()), INCIDENTS_SHOWN, nowMs()),
      traffic: samples.map(sample => trafficOf(sample, null)),
      clients: reader.health.clients(),
      machines,
      picture: await pictureOf(context, groups, machines),
    }
  },
  json: ({ picture: _, ...model }) => {
    const groups = model.groups.map(({ held, ...group }) => ({ ...group, held: held.length }))
    const { status, headline, findings, notes } = model.verdict
    const good = status === 'good' ? [{ level: 'ok', text: headline, href: null }] : []
    const remarks = model.notes.map(note => ({ level: 'note', ...note }))
    return { ...model, groups, findings: [...good, ...findings, ...notes, ...remarks] }
  },
  view: ({ picture }, { session }, part) => (
    <div class="overview">
      <h1 class="unseen">Overview</h1>
      {part('health')}
      {part('guide')}
      {part('traffic')}
      {part('links')}
      <PicturePanel picture={picture} canMove={hasRole(session, 'admin')} part={part} />
      <div class="columns">
        <div>
          {part('groups')}
          {part('moving')}
          {part('events')}
        </div>
        <div>
          {part('clients')}
          {part('backup')}
        </div>
      </div>
      <GuideForm session={session} />
    </div>
  ),
  parts: {
    health: ({ verdict, notes }) => <VerdictView verdict={verdict} notes={notes} />,
    guide: ({ guide }, { session }) => guide && <GuidePanel guide={guide} session={session} />,
    traffic: (model, { services }) =>
      isUnused(model) ? null : <TrafficTiles traffic={model.traffic} at={services.nowMs()} />,
    links: ({ groups, guide }, { services }) =>
      guide === null ? (
        <Offer>
          <TraceLinks groups={groups} reader={services.reader} />
        </Offer>
      ) : null,
    machines: ({ picture }) => <PictureMachines picture={picture} />,
    groups: ({ groups, at }, { services: { reader } }) => (
      <Panel
        title="Groups"
        note={
          <a href="/nodes">
            {groups.length > GROUPS_SHOWN
              ? `${GROUPS_SHOWN} of ${whole(groups.length)}: degraded, then busiest`
              : 'all nodes'}
          </a>
        }
      >
        <GroupTable groups={groupsToShow(groups, reader)} reader={reader} at={at} />
      </Panel>
    ),
    map: ({ picture }, { session }) => (
      <PictureGroups picture={picture} canRead={hasRole(session, 'reader')} />
    ),
    clients: ({ clients }) => <TopClients clients={clients} />,
    moving: (_model, { services: { reader } }) => (
      <Moves moves={movesOf(reader.handoffs.list(), reader.view)} shardsShown={3} />
    ),
    config: ({ config }) =>
      config === null ? (
        <Empty>No configuration loaded yet.</Empty>
      ) : (
        <p>
          <a href={`/configs/${config.num}`}>{`Configuration ${config.num}`}</a>
          {`: ${visible(plainCause(causeText(config)))} `}
          {config.num > 0 && <UndoLink num={config.num} />}
        </p>
      ),
    backup: ({ lastBackup, at }, { services: { reader } }) => (
      <BackupPanel
        last={lastBackup}
        schedule={scheduleStatus(reader.fleet.view)}
        isUnknown={!hasHeardShardmaster(reader.view.nodes)}
        nowMs={at}
      />
    ),
    events: ({ events, incidents }) => (
      <Panel title="Recent events" note={<a href="/timeline?from=24h">all of the last day</a>}>
        {incidents.length > 0 && <IncidentList incidents={incidents} />}
        {events.length + incidents.length === 0 ? (
          <Empty>None in the last 7 days.</Empty>
        ) : (
          <ChangeList events={events} />
        )}
      </Panel>
    ),
  },
})

async function guideOf({ services, session }: PageContext) {
  const access = hasRole(session, 'reader') ? sampleAccess(services, session.token) : null
  const applies = await services.guide.applies(services.reader.view, access)
  return applies ? guideModel(services) : null
}

/** Whether the charts of traffic would be empty on a new cluster. */
function isUnused({ guide, traffic }: OverviewModel): boolean {
  if (guide === null || typeof guide.traffic?.secondsLeft === 'number') return false
  return !traffic.some(({ requests, errors }) => requests || errors)
}

function TraceLinks({
  groups,
  reader,
}: Pick<OverviewModel, 'groups'> & { readonly reader: ClusterReader }) {
  const load = (group: GroupView): number =>
    group.gid === 0 || !group.isMember ? -1 : (loadOf(group, reader) ?? 0)
  const [busiest] = groups
    .filter(({ leader }) => leader !== null)
    .sort((one, other) => load(other) - load(one))
  return (
    <nav class="panel replay-offer" aria-label="Behind these figures">
      <p>
        <b>Every decision is recorded.</b> See how the replicas agreed, message by message.
      </p>
      <div class="buttons">
        {busiest && (
          <a class="button" href={`/groups/${busiest.gid}/instances/latest`}>
            Replay the latest decision
          </a>
        )}
        <a href="/requests">Explain slow requests</a>
      </div>
    </nav>
  )
}

/** In a large cluster, the groups with the least margin and then the busiest. */
function groupsToShow(groups: readonly GroupView[], reader: ClusterReader): readonly GroupView[] {
  if (groups.length <= GROUPS_SHOWN) return groups
  const ranked = groups.map(group => ({
    group,
    missing: group.replicas.length - (group.leader === null ? 0 : group.voting),
    load: loadOf(group, reader) ?? 0,
  }))
  ranked.sort((one, other) => other.missing - one.missing || other.load - one.load)
  return ranked.slice(0, GROUPS_SHOWN).map(({ group }) => group)
}
