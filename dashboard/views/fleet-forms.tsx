// The forms that lead to the preview of a change of the fleet.

import type { Child } from 'hono/jsx'
import type { FormAction } from '../model/fleet-form.ts'
import { ChangeForm } from './change-editor.tsx'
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
