// Takes the steps of the overview's guide. Changes of the cluster go through the actions of their own
// pages, with the same checks and the same lines in the audit log.

import { poll } from '../../server/process/poll.ts'
import { electionAfter } from '../model/election.ts'
import { groupsOf } from '../model/groups.ts'
import { STEPS, type Step } from '../model/guide.ts'
import { electorAmong, guideModel, sampleAccess, spareAmong } from '../model/guide-steps.ts'
import { type KeyAccess, runKeyOperation } from '../model/key-client.ts'
import { instanceFromNodes } from '../model/live-instances.ts'
import { samplePut } from '../model/sample-keys.ts'
import type { Action, Outcome, PageContext } from '../page.ts'
import { JOINING_PATH } from '../views/change-editor.tsx'
import { GUIDE_PATH } from '../views/guide.tsx'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'
import { stepDownAction } from './groups.tsx'
import { fleetAction } from './machine-actions.tsx'
import { applyAction } from './reconfigure.tsx'

/** How long a step waits for its trace. A node sends its spans within a second or two. */
const TRACE_WAIT = { intervalMs: 200, timeoutMs: 15_000 }
const CHANGED = 'The cluster has just changed. Try again.'

export const guideAction: Action = {
  path: GUIDE_PATH,
  role: 'admin',
  async run(context, form) {
    if (form.get('op') === 'stop') return stopTraffic(context)
    const step = STEPS.find(one => one === form.get('op'))
    if (step === undefined) return explained(400, 'Choose a step on the overview.')
    const { running } = context.services.guide
    if (running.has(step)) return explained(409, 'This step is being taken from another page.')
    running.add(step)
    return take(step, context).finally(() => running.delete(step))
  },
}

const RUNS: Readonly<Record<Step, (context: PageContext) => Promise<Outcome>>> = {
  write: writeKey,
  traffic: startTraffic,
  group: addGroup,
  leader: changeLeader,
}

async function take(step: Step, context: PageContext): Promise<Outcome> {
  const { guide, reader } = context.services
  const added = step === 'group' ? guide.results.get(step) : undefined
  if (added !== undefined) return { type: 'go', to: added }
  await reader.refresh()
  const state = guideModel(context.services).steps.find(one => one.step === step)
  const obstacle = state?.obstacle ?? (await useObstacle(context))
  if (obstacle !== null) return explained(409, `${obstacle} Nothing was changed.`)
  const outcome = await RUNS[step](context)
  if (outcome.type === 'go') guide.results.set(step, outcome.to)
  return outcome
}

/** The steps have no preview, so a page that was left open must not change a cluster in use. */
async function useObstacle(context: PageContext): Promise<string | null> {
  const { guide, reader } = context.services
  const { view } = reader
  const hasNoGroup = view.config !== null && Object.keys(view.config.groups).length === 0
  const isUsed = hasNoGroup
    ? !(await guide.applies(view, null))
    : await guide.findUse(accessOf(context))
  if (isUsed === null) return 'The keys cannot be listed, so the cluster may be in use. Try again.'
  return isUsed ? 'The guide is for a cluster without keys, and this one has some now.' : null
}

function accessOf({ services, session }: PageContext): KeyAccess {
  return sampleAccess(services, session.token)
}

async function writeKey(context: PageContext): Promise<Outcome> {
  const { services, session, traceParent } = context
  const put = { ...samplePut(), traceParent }
  const access = accessOf(context)
  const { problem, place, version } = await services.audit.around(
    session.grant.name,
    'put of a sample key',
    () => runKeyOperation(put, access),
    result => result.problem ?? 'done',
  )
  if (problem !== null) return explained(502, problem)
  services.written.note(put.key, version, place)
  const gid = Number(place.group)
  const slot = Number(place.slot)
  const group = groupsOf(access.view).find(one => one.gid === gid)
  const spans = await poll(
    () => instanceFromNodes(access, group, slot),
    found => found.length > 0,
    { timeoutMs: 1_000, readsAfterTimeout: true },
  )
  if (spans.length > 0) return { type: 'go', to: `/groups/${gid}/instances/${slot}` }
  return explained(
    200,
    `${put.key} was decided in slot ${slot} of group ${gid}, but no node has a trace of it. Nodes record none under “shardglass dev”, with --traces off, or while tracing is paused.`,
  )
}

async function startTraffic(context: PageContext): Promise<Outcome> {
  const { guide, audit } = context.services
  if (!guide.traffic.isRunning) {
    await audit.around(context.session.grant.name, 'run sample traffic for 2 minutes', async () =>
      guide.traffic.start(operation => runKeyOperation(operation, accessOf(context))),
    )
  }
  return { type: 'go', to: '/' }
}

async function stopTraffic({ services, session }: PageContext): Promise<Outcome> {
  const { traffic } = services.guide
  if (traffic.isRunning)
    await services.audit.around(session.grant.name, 'stop the sample traffic', () => traffic.stop())
  return { type: 'go', to: '/' }
}

async function addGroup(context: PageContext): Promise<Outcome> {
  const { reader, clients } = context.services
  if (!reader.fleet.isManaged) return joinSpare(context)
  const { shardmasters } = clients.of(context.session.token)
  const wanted = { op: 'addGroup', gid: null, size: null } as const
  const { gid } = await shardmasters.changeMachines(wanted, { isPreview: true })
  const form = new URLSearchParams({ op: 'addGroup', gid: String(gid), sure: 'yes' })
  const outcome = await fleetAction.run(context, form)
  if (outcome.type !== 'go' || outcome.change?.type !== 'joining') return outcome
  return { ...outcome, to: `${JOINING_PATH}?gid=${gid}&after=${outcome.change.after}` }
}

async function joinSpare(context: PageContext): Promise<Outcome> {
  const { view } = context.services.reader
  const spare = spareAmong(groupsOf(view))
  if (spare === undefined) return explained(409, CHANGED)
  const form = new URLSearchParams({
    op: 'join',
    gid: String(spare.gid),
    servers: spare.places.join(' '),
    base: String(view.config?.num),
    reason: 'from the guide',
  })
  return applyAction.run(context, form)
}

async function changeLeader(context: PageContext): Promise<Outcome> {
  const { reader, clients } = context.services
  const group = electorAmong(groupsOf(reader.view))
  const ballot = group?.leader?.status?.ballot
  const { archive } = clients.of(context.session.token)
  if (group === undefined || ballot === undefined || archive === null)
    return explained(409, CHANGED)
  const { gid } = group
  const params = { gid: String(gid) }
  const outcome = await stepDownAction.run({ ...context, params }, new URLSearchParams())
  if (outcome.type !== 'go') return outcome
  const traceId = await poll(() => electionAfter(archive, gid, ballot), Boolean, TRACE_WAIT)
  // The last poll saw the group between its leaders.
  await reader.refresh()
  if (traceId !== null) return { type: 'go', to: `/elections/${traceId}` }
  return explained(
    200,
    `The leader of group ${gid} has stepped down, but the trace archive has not received the election.`,
  )
}

function explained(status: number, text: string): Outcome {
  const title = status === 200 ? 'Done, but there is no replay' : 'This step was not taken'
  const body = (
    <>
      <h1>{title}</h1>
      <Notice level={status === 200 ? 'note' : 'warn'}>{visible(text)}</Notice>
      <p>
        <a class="back" href="/">
          Back to the overview
        </a>
      </p>
    </>
  )
  return { type: 'show', status, section: 'overview', title, body }
}
