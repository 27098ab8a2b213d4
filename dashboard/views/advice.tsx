// Advice with links to where the dashboard carries it out.

import { type Link, remediesIn } from '../model/remedies.ts'
import { type Html, visible } from './html.ts'
import { Offer } from './offer.tsx'

/** `page` is the path of the page that shows it, to which no link leads. */
export function Advice({ text, page }: { readonly text: string; readonly page?: string }): Html {
  return (
    <>
      {visible(text)}
      <Links links={remediesIn(text).filter(({ href }) => href !== page)} />
    </>
  )
}

/** Of several links with one target, the first is shown. */
export function Links({ links }: { readonly links: readonly Link[] }): Html {
  const distinct = links.filter(link => link === links.find(({ href }) => href === link.href))
  return (
    <>
      {distinct.map(({ label, href }) => (
        <Offer>
          {' '}
          <a href={href}>{visible(label)}</a>
        </Offer>
      ))}
    </>
  )
}
