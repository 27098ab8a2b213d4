// The confirmation page shown before an action; by default, before an irreversible one.

import type { Child } from 'hono/jsx'
import type { Session } from '../auth/session.ts'
import type { Fields } from '../model/key-form.ts'
import { applying } from './change-editor.tsx'
import { Csrf, FORM_ID_FIELD, Panel } from './layout.tsx'

/** The field that is added when the form is resubmitted as confirmed. */
const CONFIRMED_FIELD = 'sure'

export function isConfirmed(form: URLSearchParams): boolean {
  return form.get(CONFIRMED_FIELD) === 'yes'
}

/** The fields of a post that another form passes on. That form has its own secret and id. */
export function fieldsIn(form: URLSearchParams): Fields {
  return [...form].filter(([name]) => name !== 'csrf' && name !== FORM_ID_FIELD)
}

export function Confirmation(props: {
  readonly title: string
  readonly heading?: string
  readonly isDangerous?: boolean
  readonly isInPlace?: boolean
  readonly action: string
  readonly fields: Fields
  /** The label of the confirming button. */
  readonly yes: string
  /** The target of the Cancel link. */
  readonly back: string
  readonly session: Session
  readonly children?: Child
}) {
  const { title, action, fields, yes, back, session, children } = props
  const { heading = 'This cannot be undone', isDangerous = true, isInPlace = false } = props
  return (
    <>
      <h1>{title}</h1>
      <Panel title={heading} class={isDangerous ? 'danger' : ''}>
        {children}
        <form {...applying(action, isInPlace)}>
          <Csrf session={session} />
          {[...fields, [CONFIRMED_FIELD, 'yes'] as const].map(([name, value]) => (
            <input type="hidden" name={name} value={value} />
          ))}
          <div class="buttons">
            <button class={isDangerous ? 'danger' : 'primary'} type="submit">
              {yes}
            </button>
            <a class="button back" href={back}>
              Cancel
            </a>
          </div>
        </form>
      </Panel>
    </>
  )
}
