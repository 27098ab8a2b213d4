// The page that says why an action was not carried out.

import type { Outcome, Section } from '../page.ts'
import { visible } from './html.ts'
import { Notice } from './layout.tsx'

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
