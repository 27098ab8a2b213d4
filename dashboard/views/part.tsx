// Derives the URLs of a page's JSON form, event stream and parts, and renders a part. A part is a
// fragment of the page that is updated live.

import type { LoadedPage, PageContext } from '../page.ts'
import type { Html } from './html.ts'
import { Part } from './layout.tsx'

/** Splits a page's URL into path and query, mapping `/` to `/overview`. */
export function splitUrl(url: string): { readonly path: string; readonly query: string } {
  const at = url.indexOf('?')
  const path = at < 0 ? url : url.slice(0, at)
  return { path: path === '/' ? '/overview' : path, query: at < 0 ? '' : url.slice(at) }
}

export function jsonUrl(url: string): string {
  const { path, query } = splitUrl(url)
  return `${path}.json${query}`
}

export function streamUrl(url: string): string {
  const { path, query } = splitUrl(url)
  return `${path}/-/live${query}`
}

/** Renders one part of the page at `url`, inside its wrapper element. */
export function partOf(page: LoadedPage, name: string, context: PageContext, url: string): Html {
  const { path, query } = splitUrl(url)
  return (
    <Part name={name} url={`${path}/-/${name}${query}`}>
      {page.part(name, context)}
    </Part>
  )
}
