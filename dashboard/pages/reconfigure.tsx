// Configuration changes: the forms, the preview of a change, and the action that applies it. A plan
// is applied only to the configuration that it was made for, so nothing changes unseen.

import { readStatus } from '../../ops/cluster-state/cluster-view.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import {
  changeOf,
  changeText,
  confirmationOf,
  MOVES_MAX,
  parseChange,
  type RequestedChange,
} from '../model/change-form.ts'
import { type GroupView, groupsOf } from '../model/groups.ts'
import { type Preview, previewOf } from '../model/preview.ts'
import { type Cell, cellsOf } from '../model/shard-cells.ts'
import { readLoad } from '../model/shard-load.ts'
import { effectsOf, isOutdated } from '../model/shown-plan.ts'
import { type Action, errorText, type Outcome, type PageContext, page } from '../page.ts'
import { CancelMoves } from '../views/cancel-moves.tsx'
import { ChangeForm, Changes } from '../views/change-editor.tsx'
import { AddGroup } from '../views/fleet-forms.tsx'
import { bytes, plural, whole } from '../views/format.ts'
import type { Html } from '../views/html.ts'
import { visible } from '../views/html.ts'
import { Notice, Panel } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'
import { PreviewView } from '../views/preview-view.tsx'
import { RefusedForm } from '../views/refused-form.tsx'
import { NAMED_MAX, shardMap } from '../views/shard-map.ts'

/** Timeout for the status of a node that is about to join. */
const PROBE_MS = 1_500

type ReconfigureModel = {
  readonly config: number | null
  readonly groups: readonly Pick<
    GroupView,
    | 'gid'
    | 'isMember'
    | 'assigned'
    | 'answering'
    | 'isSafeToStop'
    | 'hasLeft'
    | 'replicas'
    | 'held'
    | 'keys'
    | 'bytes'
  >[]
  readonly shards: readonly number[]
  /** Empty if there are too many shards to pick from. */
  readonly cells: readonly Cell[]
  /** Running groups that have not joined. */
  readonly spares: readonly { readonly gid: number; readonly servers: readonly string[] }[]
  readonly selected: number | null
  readonly isManaged: boolean
}

export const reconfigure = page<ReconfigureModel>({
  path: '/reconfigure',
  role: 'reader',
  section: 'configs',
  title: () => 'Reconfigure',
  async load(context) {
    const { services, query } = context
    const view = await services.reader.current()
    const groups = groupsOf(view)
    const selected = query.get('shard')
    const shards = view.config?.shards ?? []
    return {
      config: view.config?.num ?? null,
      groups,
      shards,
      cells: shards.length > NAMED_MAX ? [] : cellsOf(shards, groups, await readLoad(context)),
      spares: groups
        .filter(({ isMember, isPlaced, hasLeft }) => isPlaced && !isMember && !hasLeft)
        .map(spareOf),
      selected: selected !== null && /^\d{1,7}$/.test(selected) ? Number(selected) : null,
      isManaged: services.reader.fleet.isManaged,
    }
  },
  json: ({ config, shards, spares }) => ({ config, shards, spares }),
  view: (model, { session }) => (
    <>
      <h1>Reconfigure</h1>
      {session.grant.role === 'admin' ? null : (
        <Notice level="note">Planning or applying a change requires an admin token.</Notice>
      )}
      {model.config === null ? (
        <Notice level="warn">
          No configuration loaded yet: no shardmaster is responding, so no changes can be made.
        </Notice>
      ) : null}
      <Offer>
        <Changes>
          <p class="dim">
            Every change is previewed first; nothing moves until you apply it. The cluster keeps
            serving during a change.
          </p>
          <div class="halves">
            {model.isManaged ? <AddGroup /> : <Join {...model} />}
            <Leave {...model} />
          </div>
          <Move {...model} />
          <Balance {...model} />
          <CancelMoves groups={model.groups} />
        </Changes>
      </Offer>
    </>
  ),
})

function spareOf(group: GroupView) {
  const known = group.replicas.filter(node => node.status !== null)
  return { gid: group.gid, servers: known.map(({ url }) => url) }
}

function Join({ spares }: ReconfigureModel) {
  const [spare] = spares
  return (
    <Panel title="Add a group" note="it takes its share of the shards">
      <ChangeForm class="stack">
        <input type="hidden" name="op" value="join" />
        <label>
          Group
          <input name="gid" inputmode="numeric" required value={spare?.gid ?? ''} />
        </label>
        <label>
          Servers, one per line in order of replica id
          <textarea name="servers" required rows={3} spellcheck={false}>
            {spare?.servers.join('\n') ?? ''}
          </textarea>
        </label>
        <div class="buttons">
          <button class="primary" type="submit" name="contact" value="yes">
            Plan the join
          </button>
          <span class="dim">
            {spares.length === 0
              ? 'No running spare group found.'
              : `Running as spare: ${spares.map(({ gid }) => `group ${gid}`).join(', ')}.`}
          </span>
        </div>
      </ChangeForm>
    </Panel>
  )
}

function Leave({ groups, isManaged }: ReconfigureModel) {
  const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
  return (
    <Panel title="Remove a group" note="its shards go to the others first">
      <ChangeForm class="stack">
        <input type="hidden" name="op" value="leave" />
        <label>
          Group
          <select name="gid" required>
            {members.map(({ gid, assigned, keys, bytes: size }) => (
              <option
                value={gid}
              >{`group ${gid}: ${plural(assigned.length, 'shard')}, ${keys === null ? 'down' : `${plural(keys, 'key')}, ${bytes(size)}`}`}</option>
            ))}
          </select>
        </label>
        <div class="buttons">
          <button class="primary" type="submit" disabled={members.length === 0}>
            Plan the removal
          </button>
        </div>
      </ChangeForm>
      {groups
        .filter(({ gid, isMember, hasLeft }) => gid > 0 && !isMember && hasLeft)
        .map(group => (
          <p class="dim">
            {group.isSafeToStop
              ? `Group ${group.gid} has left; it no longer holds any shards and ${isManaged ? 'the controller cleans it up' : 'is safe to stop'}.`
              : `Group ${group.gid} has left but still holds ${plural(group.held.length, 'shard')}: do not stop it.`}
          </p>
        ))}
    </Panel>
  )
}

function Move({ groups, cells, selected }: ReconfigureModel) {
  const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
  return (
    <Panel
      title="Move shards"
      note={`up to ${whole(MOVES_MAX)} at a time; a later join or leave rebalances unpinned shards`}
    >
      <ChangeForm>
        <input type="hidden" name="op" value="move" />
        <div class="row">
          <label>
            Shards by number
            <input
              name="shards"
              placeholder="3, 17, 40-47"
              value={cells.length === 0 && selected !== null ? selected : ''}
            />
          </label>
          <label>
            To group
            <select name="gid" required>
              {members.map(({ gid }) => (
                <option value={gid}>{`group ${gid}`}</option>
              ))}
            </select>
          </label>
          <label>
            Later joins and leaves
            <select name="pin">
              <option value="">as before</option>
              <option value="yes">leave them there (pin)</option>
              <option value="no">may move them (unpin)</option>
            </select>
          </label>
          <button class="primary" type="submit" disabled={members.length === 0}>
            Plan the move
          </button>
        </div>
        {cells.length > 0 && (
          <fieldset>
            <legend>or on the map, which shows each shard's data and operations per second</legend>
            {shardMap({ cells, href: null, checked: new Set(selected === null ? [] : [selected]) })}
          </fieldset>
        )}
      </ChangeForm>
    </Panel>
  )
}

function Balance({ groups }: ReconfigureModel) {
  const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
  return (
    <Panel title="Rebalance" note="the fewest moves that roughly balance the groups">
      <ChangeForm class="row">
        <input type="hidden" name="op" value="balance" />
        <label>
          Balance by
          <select name="by">
            <option value="load">requests per second</option>
            <option value="bytes">data</option>
          </select>
        </label>
        <label>
          Afterwards
          <select name="pin">
            <option value="">joins and leaves may undo it</option>
            <option value="yes">keep it (pin)</option>
          </select>
        </label>
        <button class="primary" type="submit" disabled={members.length < 2}>
          Plan the moves
        </button>
      </ChangeForm>
    </Panel>
  )
}

export type PlanModel = {
  readonly preview: Preview | null
  readonly problem: string | null
  /** Whether the problem is the cluster's, so that the same change may work later. */
  readonly mayPass?: boolean
}

export const planPage = page<PlanModel>({
  path: '/reconfigure/plan',
  role: 'admin',
  section: 'configs',
  title: ({ preview }) => (preview === null ? 'No plan' : `Plan: ${changeText(preview.wish)}`),
  async load(context) {
    const change = parseChange(context.query)
    if (typeof change === 'string') return { preview: null, problem: change }
    if (mayContact(context, change)) return planOf(context, change)
    return { preview: null, problem: 'Press “Plan the join” to contact these servers.' }
  },
  view({ preview, problem }, context) {
    if (preview !== null) return <PreviewView preview={preview} context={context} />
    // A form that is being edited is often incomplete, which is no cause for alarm.
    if (context.isInPlace) return <Notice level="note">{visible(problem ?? '')}</Notice>
    return (
      <>
        <NoPlan problem={problem ?? ''} />
        <RefusedForm path="/reconfigure/plan" query={context.query} />
      </>
    )
  },
})

/**
 * The preview of a join sends the user's token to the servers. A half-typed address may be that of
 * a stranger, so only a submitted form may name an address that the dashboard does not poll.
 */
function mayContact({ services, query, isInPlace }: PageContext, change: RequestedChange): boolean {
  if (change.op !== 'join' || !isInPlace || query.has('contact')) return true
  const known = new Set(services.reader.view.nodes.map(({ url }) => url))
  return change.servers.every(url => known.has(url))
}

/** Previews a change. A rejection by the shardmasters becomes the `problem` that the page shows. */
export async function planOf(context: PageContext, change: RequestedChange): Promise<PlanModel> {
  try {
    return { preview: await preview(context, change), problem: null }
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return { preview: null, problem: errorText(error), mayPass: (error.status ?? 503) >= 500 }
  }
}

async function preview(
  { services, session }: PageContext,
  change: RequestedChange,
): Promise<Preview> {
  const { shardmasters, archive } = services.clients.of(session.token)
  const view = await services.reader.current()
  const call = { connections: services.connections, token: session.token, timeoutMs: PROBE_MS }
  const probe = async (url: string) => (await readStatus(url, call)).status
  return previewOf(change, { view, shardmasters, archive, probe })
}

function NoPlan({
  problem,
  isUnknown = false,
}: {
  readonly problem: string
  readonly isUnknown?: boolean
}) {
  return (
    <>
      <h1>{isUnknown ? 'The outcome is unknown' : 'This cannot be planned'}</h1>
      <Notice level="error">{visible(problem)}</Notice>
      <p>
        {isUnknown ? <a href="/configs">Check the configurations</a> : 'Nothing was changed.'}{' '}
        <a class="back" href="/reconfigure">
          Back
        </a>
      </p>
    </>
  )
}

export const applyAction: Action = {
  path: '/reconfigure/apply',
  role: 'admin',
  async run(posted, form) {
    const context = { ...posted, draft: form }
    const change = parseChange(form)
    const base = Number(form.get('base'))
    // A rebalance differs each time it is planned, so its preview submits explicit moves instead.
    if (typeof change === 'string' || change.op === 'balance' || !Number.isSafeInteger(base))
      return showPage(
        400,
        <NoPlan problem={typeof change === 'string' ? change : 'The plan is not complete.'} />,
      )
    const { preview: fresh, problem, mayPass } = await planOf(context, change)
    if (fresh === null) return showPage(mayPass ? 503 : 409, <NoPlan problem={problem ?? ''} />)
    if (fresh.base !== base || isOutdated(form, effectsOf(fresh)))
      return stalePlan(fresh, base, context)
    if (fresh.obstacles.length > 0)
      return showPage(409, <PreviewView preview={fresh} context={context} />)
    if (
      fresh.danger !== null &&
      (form.get('confirm') ?? '').trim() !== confirmationOf(fresh.wish)
    ) {
      return showPage(
        400,
        <PreviewView
          preview={fresh}
          context={context}
          notice={`Type “${confirmationOf(fresh.wish)}” to confirm; nothing was changed.`}
        />,
      )
    }
    return apply(context, fresh, (form.get('reason') ?? '').trim())
  },
}

async function apply(
  { services, session }: PageContext,
  { wish: change, base }: Preview,
  reason: string,
): Promise<Outcome> {
  const { shardmasters } = services.clients.of(session.token)
  const options = { ifConfig: base, ...(reason === '' ? {} : { reason }) }
  try {
    const { num } = await services.audit.around(
      session.grant.name,
      changeText(change),
      () => shardmasters.change(changeOf(change), options),
      config => `configuration ${config.num}`,
    )
    await services.reader.refresh()
    return { type: 'go', to: `/configs/${num}`, change: { type: 'decided', config: num } }
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    const isUnknown = error.outcome === 'unknown'
    return showPage(
      error.status ?? 503,
      <NoPlan problem={errorText(error)} isUnknown={isUnknown} />,
    )
  }
}

function stalePlan(fresh: Preview, base: number, context: PageContext): Outcome {
  const cause =
    fresh.base === base
      ? 'The effect of this change differs from its preview.'
      : `The plan was made on configuration ${base}, and ${fresh.base} is the latest now.`
  const notice = `${cause} Nothing was changed; the updated plan is shown below.`
  return showPage(412, <PreviewView preview={fresh} context={context} notice={notice} />)
}

function showPage(status: number, body: Html): Outcome {
  return { type: 'show', status, section: 'configs', title: 'Reconfigure', body }
}
