// Reconfiguration in place. htmx shows the plan of a form below it while the form is edited, and
// replaces the forms with the change's progress once a plan is applied. Without scripts, the same
// URLs load as pages. assets/changes.js disables a plan that its form has outdated.

import type { Child } from 'hono/jsx'
import type { StartedChange } from '../model/started-change.ts'
import { UndoLink } from './config-views.tsx'
import type { Html } from './html.ts'
import { Part } from './layout.tsx'

export const JOINING_PATH = '/reconfigure/joining'

type Parent = { readonly children?: Child }

/** Holds all the `ChangeForm`s of a page, which an applied change outdates. */
export function Changes({ children }: Parent): Html {
  return <div id="changes">{children}</div>
}

/** A form that asks for a plan, and the place for that plan. */
export function ChangeForm(
  props: Parent & { readonly class?: string; readonly action?: string },
): Html {
  const { action = '/reconfigure/plan' } = props
  return (
    <div class="change">
      <form
        class={props.class}
        method="get"
        action={action}
        hx-get={action}
        hx-trigger="input delay:300ms, submit"
        hx-sync="this:replace"
        hx-target="next .plan"
        hx-validate="false"
      >
        {props.children}
      </form>
      <div class="plan" tabindex={-1} />
    </div>
  )
}

/** The attributes of the form that applies a plan. */
export function applying(action: string, isInPlace: boolean): Readonly<Record<string, string>> {
  const inPlace = { 'hx-post': action, 'hx-target': 'closest .plan', 'hx-sync': 'this:drop' }
  return { method: 'post', action, ...(isInPlace && inPlace) }
}

/** Follows a change by the live fragments of its page. */
export function Following({ change }: { readonly change: StartedChange }): Html {
  const [title, path, query] =
    change.type === 'decided'
      ? [`Configuration ${change.config}`, `/configs/${change.config}`, '']
      : [`Adding group ${change.gid}`, JOINING_PATH, `?gid=${change.gid}&after=${change.after}`]
  return (
    <>
      <div class="heading-row">
        <h2 tabindex={-1}>
          <a href={path + query}>{title}</a>
        </h2>
        <p class="buttons">
          {change.type === 'decided' && <UndoLink num={change.config} isButton />}
          <a class="button" href="/reconfigure">
            Make another change
          </a>
        </p>
      </div>
      <Part name="progress" url={`${path}/-/progress${query}`}>
        <p>The shardmasters have accepted the change.</p>
      </Part>
      <Part name="handoffs" url={`${path}/-/handoffs${query}`} />
      <div {...{ 'hx-sse:connect': `${path}/-/live${query}` }} hx-swap="none" />
    </>
  )
}
