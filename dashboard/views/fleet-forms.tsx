// The forms that lead to the preview of a change of the fleet.

import type { Child } from 'hono/jsx'
import type { FormAction } from '../model/fleet-form.ts'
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

export function AddGroup() {
  return (
    <Panel title="Add a group" note="it takes its share of the shards">
      <p class="dim">The cluster picks the machines, starts the replicas and joins the group.</p>
      <FleetForm op="addGroup" button="Add a group">
        <label>
          Replicas (empty: the usual number)
          <input name="size" inputmode="numeric" size={4} />
        </label>
      </FleetForm>
    </Panel>
  )
}
