// Changes of the fleet: the shardmasters' preview of an action, and its confirmation.

import { ShardglassError } from '../../server/client/clerk.ts'
import type { ActionResult } from '../../server/client/shardmaster/fleet.ts'
import { ACTION_FIELDS, actionText, type FormAction, parseAction } from '../model/fleet-form.ts'
import { drainEffect, drainNodes } from '../model/machine-drain.ts'
import { sentence } from '../model/machines.ts'
import { digestOf, isOutdated, SHOWN_FIELD } from '../model/shown-plan.ts'
import { stopBlockers } from '../model/stop-check.ts'
import { type Action, errorText, Missing, type Outcome, page } from '../page.ts'
import type { Services } from '../services.ts'
import { Confirmation, isConfirmed } from '../views/confirmation.tsx'
import { FLEET_PLAN_PATH } from '../views/fleet-forms.tsx'
import { visible } from '../views/html.ts'
import { Notice } from '../views/layout.tsx'

const APPLY_PATH = `${FLEET_PLAN_PATH}/apply`
const OUTDATED = 'The placement differs from its preview. Nothing was changed; preview it again.'

type PlanModel = ActionResult & { readonly action: FormAction }

export const fleetPlanPage = page<PlanModel>({
  path: FLEET_PLAN_PATH,
  role: 'admin',
  section: 'machines',
  title: ({ action }) => titleOf(action),
  async load({ services, session, query }) {
    const action = parseAction(query)
    if (typeof action === 'string') return new Missing(400, action)
    const refusal = await drainRefusal(services, action)
    if (refusal !== null) return new Missing(409, refusal)
    const { shardmasters } = services.clients.of(session.token)
    try {
      const result = await shardmasters.changeMachines(action, { isPreview: true })
      // The confirmation names the group's id, so that sending it twice adds one group.
      const named = action.op === 'addGroup' ? { ...action, gid: result.gid } : action
      const first = action.op === 'drain' ? [drainEffect(action)] : []
      return { ...result, effects: [...first, ...result.effects], action: named }
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return new Missing(error.status ?? 503, `${sentence(error.detail)} Nothing was changed.`)
    }
  },
  view: ({ action, effects, warnings, gid }, { session, query, isInPlace }) => (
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
      back="/machines"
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
    </Confirmation>
  ),
})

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
    const action = parseAction(form)
    if (typeof action === 'string') return failed(400, action)
    if (!isConfirmed(form)) return failed(400, 'Preview the change first; nothing was changed.')
    const refusal = await drainRefusal(services, action)
    if (refusal !== null) return failed(409, refusal)
    const { shardmasters } = services.clients.of(session.token)
    const after = services.reader.view.config?.num ?? 0
    try {
      if (action.op === 'addGroup' && form.has(SHOWN_FIELD)) {
        // The shardmasters choose the machines anew, and accept a group that exists already.
        const { effects } = await shardmasters.changeMachines(action, { isPreview: true })
        if (isOutdated(form, effects)) return failed(412, OUTDATED)
      }
      await services.audit.around(session.grant.name, actionText(action), async () => {
        if (action.op === 'drain') await drainNodes({ shardmasters, token: session.token }, action)
        await shardmasters.changeMachines(action)
      })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      return failed(error.status ?? 503, errorText(error))
    }
    await services.reader.refresh()
    if (action.op !== 'addGroup' || action.gid === null) return { type: 'go', to: '/machines' }
    return { type: 'go', to: '/machines', change: { type: 'joining', gid: action.gid, after } }
  },
}

function failed(status: number, text: string): Outcome {
  const body = (
    <>
      <h1>Request failed</h1>
      <Notice level="warn">{visible(text)}</Notice>
      <p>
        <a class="back" href="/machines">
          Back
        </a>
      </p>
    </>
  )
  return { type: 'show', status, section: 'machines', title: 'Request failed', body }
}
