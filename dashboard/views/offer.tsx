// Marks what is of use only with its links, for auth/links.ts.

import type { Child } from 'hono/jsx'
import { type Html, markup } from './html.ts'

export const OFFER_START = '<!--offer-->'
export const OFFER_END = '<!--/offer-->'

/**
 * Its content is shown only to viewers who may use all its links and forms. Without it, a link such
 * as "Manage tokens" would stay as plain text. Offers do not nest, and are no way to keep a secret:
 * the page's JSON form has the whole model.
 */
export function Offer({ children }: { readonly children?: Child }) {
  const pieces: Html = [markup(OFFER_START), children, markup(OFFER_END)]
  return <>{pieces}</>
}
