// The page of one group: its replicas, shards, recent instances and events.

import { type HeldShard, keysOf } from '../../ops/cluster-state/node-status.ts'
import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { type CallResult, callJson } from '../../server/client/connection/call-node.ts'
import type { FleetView } from '../../server/client/shardmaster/fleet.ts'
import type { InstanceLine, TimelineAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { hasRole } from '../auth/gate.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { addressesText } from '../model/change-form.ts'
import { electionLink } from '../model/election.ts'
import { type GroupView, groupName, groupsOf, shardsOf } from '../model/groups.ts'
import { recentInstances } from '../model/live-instances.ts'
import { groupNotes } from '../model/notes.ts'
import { latestChanges, type Observation } from '../model/observations.ts'
import { wholeParam } from '../model/params.ts'
import { linkTo } from '../model/time-range.ts'
import { type Action, Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { ChangeForm, Changes } from '../views/change-editor.tsx'
import { ChangeList } from '../views/change-list.tsx'
import { ShardNumbers } from '../views/config-views.tsx'
import { Findings } from '../views/findings.tsx'
import { bytes, micros, time, whole } from '../views/format.ts'
import { KEYS_COLUMN } from '../views/group-table.tsx'
import { visible } from '../views/html.ts'
import { InstanceTable } from '../views/instance-table.tsx'
import { Csrf, Empty, Notice, Panel, Table, Time } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'
import { Paged } from '../views/paged.tsx'
import { plainTimelineText } from '../views/plain-words.ts'
import { type Disks, disksOf, ReplicaTable } from '../views/replica-table.tsx'

type GroupModel = {
  readonly at: number
  readonly group: GroupView
  readonly disks: Disks
  readonly findings: readonly Finding[]
  readonly events: readonly Observation[]
  readonly instances: readonly InstanceLine[]
  readonly timeline: ArchiveResult<TimelineAnswer>
}

const NO_TRACES = { value: null, problem: 'Traces need the role reader.', isAbsent: false }

export const groupPage = page<GroupModel>({
  path: '/groups/{gid}',
  role: 'monitor',
  section: 'nodes',
  title: ({ group }) => titleOf(group),
  async load({ services, session, params, query }) {
    const gid = wholeParam(params.gid, 0, 2 ** 31)
    const view = await services.reader.current()
    const group = groupsOf(view).find(found => found.gid === gid)
    if (group === undefined && gid !== null && view.config === null)
      return new Missing(503, 'No configuration is loaded yet: check the shardmasters.')
    if (group === undefined)
      return new Missing(404, 'No group with that number is in the configuration or known to run.')
    const { archive } = services.clients.of(session.token)
    const caller = { connections: services.connections, token: session.token }
    const mayTrace = hasRole(session, 'reader')
    const [instances, timeline] = await Promise.all([
      mayTrace ? recentInstances(caller, group, 15) : [],
      !mayTrace
        ? NO_TRACES
        : queryArchive(archive, client =>
            client.timeline({
              gid: group.gid,
              limit: 12,
              before: query.get('before') || undefined,
            }),
          ),
    ])
    const events = latestChanges(services.recorder.events(0), 10, group.gid)
    const disks = disksOf(group, url => services.reader.metrics.diskOf(url))
    const verdict = await services.reader.health.current()
    const findings = verdict.findings.filter(finding => concerns(finding, group))
    return { at: view.at, group, disks, findings, events, instances, timeline }
  },
  view: (model, context, part) => (
    <>
      <h1>{titleOf(model.group)}</h1>
      {part('findings')}
      {part('replicas')}
      <p>
        <a href={`/nodes?gid=${model.group.gid}`}>Disk, CPU and round trips</a>
        {' · '}
        <a href={`/timeline?view=groups&gid=${model.group.gid}`}>Metrics</a>
        {' · '}
        <a href={`/nodes?gid=${model.group.gid}#space`}>Disk space and defragmentation</a>
      </p>
      {part('tail')}
      {part('events')}
      <div class="halves">
        <Offer>
          <div>
            {model.group.replicas.length > 1 ? <StepDown model={model} context={context} /> : null}
            {model.group.places.length > 0 && (
              <Members group={model.group} fleet={context.services.reader.fleet.view} />
            )}
            <p>
              Disks lost for good?{' '}
              <a href={`/groups/${model.group.gid}/recovery`}>Preview a recovery</a>.
            </p>
          </div>
        </Offer>
        {part('shards')}
      </div>
    </>
  ),
  parts: {
    findings: ({ findings, group }, { services }) => (
      <Findings findings={findings} notes={groupNotes(group, services.reader.fleet.isManaged)} />
    ),
    replicas: model => <ReplicaTable {...model} />,
    shards: ({ group }, { query }) =>
      group.gid === 0 ? null : <Shards group={group} query={query} />,
    tail: ({ group, instances }, { services: { reader }, session }) => (
      <Panel
        title="Recent instances"
        note={
          <Offer>
            <a href={`/traces?name=paxos.instance&gid=${group.gid}`}>search all</a>
          </Offer>
        }
      >
        {instances.length === 0 ? (
          <Empty>
            {hasRole(session, 'reader') ? 'No node reported recent instances.' : NO_TRACES.problem}
          </Empty>
        ) : (
          <InstanceTable rows={instances} namesOf={replicaNames(reader.view, reader.names)} />
        )}
      </Panel>
    ),
    events: ({ group: { gid }, events, timeline }) => (
      <div class="halves">
        <Panel
          title="Seen by this dashboard"
          note={<a href={`/timeline?gid=${gid}&from=7d`}>all events</a>}
        >
          {events.length === 0 ? (
            <Empty>No change was recorded in the last 7 days.</Empty>
          ) : (
            <ChangeList events={events} />
          )}
        </Panel>
        <Panel title="From the archive" note="elections, recoveries, snapshots, configurations">
          <ArchiveNote result={timeline} />
          <Timeline result={timeline} />
          {timeline.value?.next && (
            <a href={linkTo(`/groups/${gid}`, { before: timeline.value.next })}>Older</a>
          )}
        </Panel>
      </div>
    ),
  },
})

function concerns({ gid, nodes, symptoms }: Finding, group: GroupView): boolean {
  const isOwn = gid === group.gid || group.replicas.some(({ url }) => nodes.includes(url))
  return isOwn || symptoms.some(symptom => concerns(symptom, group))
}

function titleOf({ gid }: GroupView): string {
  return gid === 0 ? 'Shardmasters' : `Group ${gid}`
}

function StepDown({
  model,
  context,
}: {
  readonly model: GroupModel
  readonly context: PageContext
}) {
  const { group } = model
  return (
    <Panel title="Leadership">
      <form class="row" method="post" action={`/groups/${group.gid}/step-down`}>
        <Csrf session={context.session} />
        <button type="submit">Transfer leadership</button>
        <span class="dim">
          Another replica takes over in well under a second; in-flight requests are retried
          automatically.
        </span>
      </form>
    </Panel>
  )
}

/** Edits the list of addresses of a group without agents. Submitting it opens a preview. */
function Members(props: { readonly group: GroupView; readonly fleet: FleetView | null }) {
  const { gid, places } = props.group
  if (props.fleet?.machines.some(({ replicas }) => replicas.some(one => one.gid === gid)))
    return (
      <p>
        The controller places this group's replicas, and replaces a lost one. To move one,
        decommission its <a href="/machines">machine</a>.
      </p>
    )
  return (
    <Panel title="Membership" note="replicas change one at a time while the group keeps serving">
      <Changes>
        <ChangeForm class="stack">
          <input type="hidden" name="op" value="address" />
          <input type="hidden" name="gid" value={gid} />
          <label>
            Replica addresses in id order. Add a line to add a replica; replace a line with - to
            remove one.
            <textarea name="servers" required rows={places.length + 1} spellcheck={false}>
              {addressesText(places)}
            </textarea>
          </label>
          <div class="buttons">
            <button type="submit">Plan the change</button>
          </div>
        </ChangeForm>
      </Changes>
    </Panel>
  )
}

const SHARDS_SHOWN = 300

function Shards({ group, query }: Pick<GroupModel, 'group'> & Pick<PageContext, 'query'>) {
  const { gid, held, assigned, answering, isPlaced } = group
  const sorted = held.toSorted((one, other) => rank(one) - rank(other) || one.shard - other.shard)
  const note = `${whole(shardsOf(group))} assigned, ${whole(answering === 0 ? null : held.length)} held`
  const address = { path: `/groups/${gid}`, query }
  return (
    <Panel title="Shards" note={note}>
      {held.length > 0 ? (
        <Paged
          name="shards"
          rows={sorted}
          size={SHARDS_SHOWN}
          address={address}
          view={shown => <ShardTable held={shown} />}
        />
      ) : (
        <Empty>
          {answering === 0 ? 'Unknown: no replica responds.' : 'The group holds no shard.'}
          {!isPlaced && ' No configuration is loaded yet.'}
        </Empty>
      )}
      {held.length === 0 && assigned.length > 0 && (
        <div>
          Assigned shards: <ShardNumbers shards={assigned} />
        </div>
      )}
    </Panel>
  )
}

function ShardTable({ held }: Pick<GroupView, 'held'>) {
  return (
    <Table
      label="Shards"
      head={['Shard', 'Phase', KEYS_COLUMN, ['Size', 'num'], ['Since configuration', 'num']]}
    >
      {held.map(one => (
        <tr>
          <th scope="row">
            <a href={`/shards/${one.shard}`}>{one.shard}</a>
          </th>
          <td>{phaseText(one.phase, one.peer)}</td>
          <td class="num">{whole(keysOf(one))}</td>
          <td class="num">{bytes(one.bytes)}</td>
          <td class="num">
            <a href={`/configs/${one.config}`}>{one.config}</a>
          </td>
        </tr>
      ))}
    </Table>
  )
}

/** Sorts shards in transit first. */
function rank({ phase, peer }: HeldShard): number {
  const seen = phase === 'serving' && peer !== 0 ? 'leaving' : phase
  return ['awaited', 'leaving', 'releasing', 'kept', 'serving'].indexOf(seen)
}

function phaseText(phase: string, peer: number): string {
  if (phase === 'awaited') return `waiting for data from ${groupName(peer)}`
  if (phase === 'serving' && peer !== 0) return `serving, being copied to ${groupName(peer)}`
  if (phase === 'kept') return `kept: the copy in ${groupName(peer)} differs`
  if (phase === 'releasing') return 'moved away, being deleted'
  if (phase !== 'leaving') return phase
  return peer === 0 ? 'frozen until a group joins' : `frozen, moving to ${groupName(peer)}`
}

/** The spans whose text begins with the node's name (ops/archive/timeline-text.ts). */
const NAMING_THEIR_NODE: readonly string[] = [SPAN.election, SPAN.leadership]

function Timeline({ result: { value } }: { readonly result: ArchiveResult<TimelineAnswer> }) {
  if (value === null) return null
  if (value.entries.length === 0)
    return (
      <Empty>
        {value.next === null
          ? 'The archive has none.'
          : 'None in the part of the archive that was searched.'}
      </Empty>
    )
  // The entry of an election or of a leader's term tells of its end.
  const dated = value.entries.map(entry => ({
    ...entry,
    ms:
      (entry.startMicros + (NAMING_THEIR_NODE.includes(entry.name) ? entry.durationMicros : 0)) /
      1000,
    text:
      (NAMING_THEIR_NODE.includes(entry.name) ? '' : `${entry.node}: `) +
      plainTimelineText(entry.text),
  }))
  dated.sort((one, other) => other.ms - one.ms)
  return (
    <ul class="events">
      {dated.map(entry => (
        <li>
          <Time ms={entry.ms} text={time(entry.ms).slice(5)} />{' '}
          <a href={entry.name === SPAN.election ? electionLink(entry) : `/traces/${entry.traceId}`}>
            {visible(entry.text)}
          </a>{' '}
          <span class="dim">{micros(entry.durationMicros)}</span>
        </li>
      ))}
    </ul>
  )
}

export const stepDownAction: Action = {
  path: '/groups/{gid}/step-down',
  role: 'admin',
  async run({ services, session, params }) {
    const gid = wholeParam(params.gid, 0, 2 ** 31)
    await services.reader.refresh()
    const group = groupsOf(services.reader.view).find(found => found.gid === gid)
    const leader = group?.leader ?? null
    if (group === undefined || leader === null) {
      return {
        type: 'show',
        status: 409,
        section: 'nodes',
        title: 'Request failed',
        body: (
          <Notice level="warn">The group has no leader at the moment; nothing was done.</Notice>
        ),
      }
    }
    const access = { token: session.token, connections: services.connections, timeoutMs: 3_000 }
    const what = `let ${leader.name} step down from leading ${group.name}`
    const work = () =>
      callJson(leader.url, { ...access, method: 'POST', path: '/v1/leader/step-down' })
    const response = await services.audit.around(session.grant.name, what, work, resultOf)
    if (response.error === null) {
      await services.reader.refresh()
      return { type: 'go', to: `/groups/${gid}` }
    }
    return {
      type: 'show',
      status: 502,
      section: 'nodes',
      title: 'Request failed',
      body: (
        <Notice level="warn">
          {`${leader.name} did not step down: ${resultOf(response)}.`}{' '}
          <a href={`/groups/${gid}`}>Back</a>
        </Notice>
      ),
    }
  },
}

function resultOf({ error }: CallResult<unknown>): string {
  if (error === null) return 'done'
  if (error.fault === 'refused') return `it refused with status ${error.status}`
  return error.outcome === 'unknown'
    ? 'no answer: it may have stepped down'
    : 'it could not be reached'
}
