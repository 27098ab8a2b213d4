// Says why an action was not carried out, and keeps what its form had.

import {
  type AnyPage,
  loadPage,
  Missing,
  type Outcome,
  type PageContext,
  type Section,
} from '../page.ts'
import { applying } from './change-editor.tsx'
import { fieldsIn } from './confirmation.tsx'
import { type Html, visible } from './html.ts'
import { HiddenFields } from './key-fields.tsx'
import { Csrf, Notice } from './layout.tsx'

/** The page from which the action was started. */
export type Origin = { readonly section: Section; readonly href: string }

export function failure({ section, href }: Origin, status: number, text: string): Outcome {
  const body = (
    <>
      <h1>Request failed</h1>
      <Notice level="warn">{visible(text)}</Notice>
      <p>
        <a class="back" href={href}>
          Back
        </a>
      </p>
    </>
  )
  return { type: 'show', status, section, title: 'Request failed', body }
}

/** Shows the form's page anew below the reason. The page takes what was typed from `draft`. */
export async function refusedOn(
  page: AnyPage,
  context: PageContext & Required<Pick<PageContext, 'draft'>>,
  { status, text }: { readonly status: number; readonly text: string },
): Promise<Outcome> {
  const model = await loadPage(page, context)
  const body = (
    <>
      <Notice level="error">{visible(text)}</Notice>
      {model instanceof Missing ? null : model.view(context, name => model.part(name, context))}
    </>
  )
  return { type: 'show', status, section: page.section, title: 'Request failed', body }
}

/** Sends a form again as it was, for a page that cannot show it while the cluster is in trouble. */
export function Retry(props: {
  readonly path: string
  readonly form: URLSearchParams
  readonly context: PageContext
}): Html {
  const { path, form, context } = props
  return (
    <form class="buttons" {...applying(path, context.isInPlace)}>
      <Csrf session={context.session} />
      <HiddenFields fields={fieldsIn(form)} />
      <button type="submit">Send the form again</button>
    </form>
  )
}
