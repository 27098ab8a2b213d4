// Changes of the fleet: the shardmasters' preview of an action, and its confirmation.

import { type JoinEstimate, joinEstimateOf } from '../../ops/cluster-state/join-estimate.ts'
import { readmissionOf } from '../../ops/cluster-state/model/readmission.ts'
import { ShardglassError, type ShardmasterClient } from '../../server/client/clerk.ts'
import type { ActionResult } from '../../server/client/shardmaster/fleet.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import { ACTION_FIELDS, actionText, type FormAction, parseAction } from '../model/fleet-form.ts'
import { groupsOf } from '../model/groups.ts'
import { drainEffect, drainNodes } from '../model/machine-drain.ts'
import { sentence } from '../model/machines.ts'
import { type RecentPauses, recentPauses } from '../model/recent-pauses.ts'
import { digestOf, isOutdated, SHOWN_FIELD } from '../model/shown-plan.ts'
import { stopBlockers } from '../model/stop-check.ts'
import { type Action, errorText, Missing, page } from '../page.ts'
import type { Services } from '../services.ts'
import { balancerIn } from '../views/balancer-panel.tsx'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { failure, type Origin } from '../views/failure.tsx'
import { FLEET_PLAN_PATH, JoinCost } from '../views/fleet-forms.tsx'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'

const APPLY_PATH = `${FLEET_PLAN_PATH}/apply`
const OUTDATED = 'The placement differs from its preview. Nothing was changed; preview it again.'
const OTHER_DATA =
  'The machine has changed since the preview. Nothing was changed; preview it again.'
const MACHINES: Origin = { section: 'machines', href: '/machines' }
const SHARDS: Origin = { section: 'shards', href: '/shards' }

type PlanModel = ActionResult & {
  readonly action: FormAction
  readonly estimate: JoinEstimate | null
  readonly pauses: RecentPauses
}

export const fleetPlanPage = page<PlanModel>({
  path: FLEET_PLAN_PATH,
  role: 'admin',
  section: 'machines',
  title: ({ action }) => titleOf(action),
  async load({ services, session, query }) {
    const asked = parseAction(query)
    if (typeof asked === 'string') return new Missing(400, asked)
    const refusal = await drainRefusal(services, asked)
    if (refusal !== null) return new Missing(409, refusal)
    const { shardmasters, archive } = services.clients.of(session.token)
    try {
      const action = await resolved(shardmasters, asked)
      const result = await shardmasters.changeMachines(action, { isPreview: true })
      // The confirmation names the group's id, so that sending it twice adds one group.
      const named = action.op === 'addGroup' ? { ...action, gid: result.gid } : action
      const first = action.op === 'drain' ? [drainEffect(action)] : []
      const last = action.op === 'balancer' ? balancerEffects(services, action.isOn) : []
      const gid = action.op === 'addGroup' ? result.gid : null
      const estimate = gid === null ? null : estimateOf(gid, await services.reader.current())
      const pauses = estimate?.forecast ? await recentPauses(archive) : []
      return {
        ...result,
        pauses,
        effects: [...first, ...result.effects, ...last],
        action: named,
        estimate,
      }
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return new Missing(error.status ?? 503, `${sentence(error.detail)} Nothing was changed.`)
    }
  },
  view: ({ action, effects, warnings, gid, estimate, pauses }, { session, query, isInPlace }) => (
    <Confirmation
      title={visible(`${titleOf(action)}?`)}
      heading="What will happen"
      isDangerous={action.op === 'decommission' || warnings.length > 0}
      action={APPLY_PATH}
      isInPlace={isInPlace}
      fields={[
        ...ACTION_FIELDS.map(
          name => [name, name === 'gid' ? String(gid ?? '') : (query.get(name) ?? '')] as const,
        ),
        [SHOWN_FIELD, digestOf(effects)],
      ]}
      yes={visible(titleOf(action))}
      back={originOf(action).href}
      session={session}
    >
      {warnings.map(text => (
        <Notice level="warn">{visible(sentence(text))}</Notice>
      ))}
      <ul>
        {effects.map(text => (
          <li>{visible(sentence(text))}</li>
        ))}
      </ul>
      {action.op === 'decommission' && (
        <p class="dim">
          The controller chooses each machine anew when a replica's turn comes, and may take
          another.
        </p>
      )}
      {estimate !== null && <JoinCost {...estimate} pauses={pauses} />}
    </Confirmation>
  ),
})

/** A readmission depends on the data that the machine has now, as in `shardctl machine readmit`. */
async function resolved(shardmasters: ShardmasterClient, action: FormAction): Promise<FormAction> {
  if (action.op !== 'readmit') return action
  return { ...action, op: readmissionOf(await shardmasters.machines(0), action.name) }
}

function balancerEffects({ reader }: Services, isOn: boolean): readonly string[] {
  if (!isOn) return ['it takes no further step; one that has begun still ends']
  const steps = 'it moves shards and defragments stores by itself, one step at a time'
  return [steps, balancerIn(reader.fleet)?.reason ?? []].flat()
}

function originOf({ op }: FormAction): Origin {
  return op === 'balancer' ? SHARDS : MACHINES
}

function estimateOf(gid: number, view: ClusterView): JoinEstimate | null {
  const held = groupsOf(view).flatMap(group => group.held)
  return view.config && joinEstimateOf(gid, view.config, held)
}

/** A drain announces a stop, of whose obstacles the shardmasters know only some. */
async function drainRefusal({ reader }: Services, action: FormAction): Promise<string | null> {
  if (action.op !== 'drain' || action.forMs === 0) return null
  const blockers = stopBlockers(await reader.current(), reader.names, action.name)
  if (blockers.length === 0) return null
  return `${action.name} must not stop: ${blockers.join('; ')}. Nothing was changed.`
}

function titleOf(action: FormAction): string {
  return actionText(action).replace(/^./, letter => letter.toUpperCase())
}

export const fleetAction: Action = {
  path: APPLY_PATH,
  role: 'admin',
  async run({ services, session }, form) {
    const asked = parseAction(form)
    if (typeof asked === 'string') return failure(MACHINES, 400, asked)
    const origin = originOf(asked)
    if (!isConfirmed(form))
      return failure(origin, 400, 'Preview the change first; nothing was changed.')
    const refusal = await drainRefusal(services, asked)
    if (refusal !== null) return failure(origin, 409, refusal)
    const { shardmasters } = services.clients.of(session.token)
    const after = services.reader.view.config?.num ?? 0
    try {
      const action = await resolved(shardmasters, asked)
      if (['addGroup', 'readmit'].includes(asked.op) && form.has(SHOWN_FIELD)) {
        // The shardmasters choose the machines anew, and accept a group that exists already. A
        // machine to readmit may have come back with other data.
        const { effects } = await shardmasters.changeMachines(action, { isPreview: true })
        if (isOutdated(form, effects))
          return failure(origin, 412, asked.op === 'readmit' ? OTHER_DATA : OUTDATED)
      }
      await services.audit.around(session.grant.name, actionText(action), async () => {
        if (action.op === 'drain') await drainNodes({ shardmasters, token: session.token }, action)
        await shardmasters.changeMachines(action)
      })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return failure(origin, error.status ?? 503, errorText(error))
    }
    services.reader.fleet.markChanged()
    await services.reader.refresh()
    if (asked.op !== 'addGroup' || asked.gid === null) return { type: 'go', to: origin.href }
    return { type: 'go', to: origin.href, change: { type: 'joining', gid: asked.gid, after } }
  },
}
