// The forms that lead to the preview of a change of the fleet.

import type { Child } from 'hono/jsx'
import type { JoinEstimate } from '../../ops/cluster-state/join-estimate.ts'
import type { FormAction } from '../model/fleet-form.ts'
import { pauseText, type RecentPauses } from '../model/recent-pauses.ts'
import { ChangeForm } from './change-editor.tsx'
import { bytes, plural, seconds } from './format.ts'
import { visible } from './html.ts'
import { Panel } from './layout.tsx'

export const FLEET_PLAN_PATH = '/reconfigure/machines'

export function FleetForm(props: {
  readonly op: FormAction['op']
  readonly button: string
  /** Hidden fields. */
  readonly fields?: Readonly<Record<string, string>>
  readonly children?: Child
}) {
  return (
    <form class="row" method="get" action={FLEET_PLAN_PATH}>
      {Object.entries({ op: props.op, ...props.fields }).map(([name, value]) => (
        <input type="hidden" name={name} value={value} />
      ))}
      {props.children}
      <button type="submit">{`${props.button}…`}</button>
    </form>
  )
}

/** Nothing unless `names` has a machine that is locked out. */
export function Readmit({ names }: { readonly names: readonly string[] }) {
  if (names.length === 0) return null
  return (
    <Panel title="Readmit a machine" note="a retired machine is locked out until then">
      <FleetForm op="readmit" button="Readmit">
        <label>
          Machine
          <select name="name">
            {names.map(name => (
              <option value={name}>{visible(name)}</option>
            ))}
          </select>
        </label>
        <label>
          Let it join with
          <select name="empty">
            <option value="">the data that it has</option>
            <option value="yes">an empty data folder only</option>
          </select>
        </label>
      </FleetForm>
    </Panel>
  )
}

export function AddGroup() {
  return (
    <Panel title="Add a group" note="it takes its share of the shards">
      <p class="dim">The cluster picks the machines, starts the replicas and joins the group.</p>
      <ChangeForm class="row" action={FLEET_PLAN_PATH}>
        <input type="hidden" name="op" value="addGroup" />
        <label>
          Replicas (empty: the usual number)
          <input name="size" inputmode="numeric" size={4} />
        </label>
        <button type="submit">Add a group…</button>
      </ChangeForm>
    </Panel>
  )
}

export function JoinCost(props: JoinEstimate & { readonly pauses: RecentPauses }) {
  const { shards, data, forecast, pauses } = props
  const copying =
    forecast &&
    `about ${seconds(forecast.seconds)} at the usual pace; ${pauseText(pauses, forecast.pauseMs)}`
  return (
    <dl class="facts join-cost">
      <dt>Moves</dt>
      <dd>{plural(shards, 'shard')}</dd>
      <dt>Data</dt>
      <dd>
        {data === null
          ? 'not known: a group does not respond'
          : `${plural(data.keys, 'key')}, ${bytes(data.bytes)}`}
      </dd>
      <dt>Time</dt>
      <dd>{`the start of the replicas${copying === null ? '' : `, then ${copying}`}`}</dd>
    </dl>
  )
}
