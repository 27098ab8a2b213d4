// Takes out of rendered HTML the links and forms that its viewer may not use. Views write every
// link, and only the definitions of the pages and actions say who may follow it. Users' text cannot
// look like a link, since its angle brackets and quotes are escaped.

import { OFFER_END, OFFER_START } from '../views/offer.tsx'
import { accessProblem } from './gate.ts'
import type { Session } from './session.ts'

/** Finds what the page or action at a path requires. */
type RouteFinder = (
  method: 'GET' | 'POST',
  path: string,
) => Parameters<typeof accessProblem>[1] | undefined

const OFFER = new RegExp(`${OFFER_START}(.*?)${OFFER_END}`, 'gs')
const START_TAG = /<(?:a|form)\s[^>]*>/g
const FORM = /(<form\s[^>]*>).*?<\/form>/gs
const LINK = /(<a\s[^>]*>)(.*?)<\/a>/gs
const TARGET = /\s(?:href|action)="(\/[^"?#]*)[^"]*"/
const BUTTON = /\sclass="[^"]*\bbutton\b/

export class Links {
  private readonly routeFor: RouteFinder
  private readonly base: string

  constructor(routeFor: RouteFinder, base: string) {
    this.routeFor = routeFor
    this.base = base
  }

  /** Whether the session may request the path. One that is no page or action needs no role. */
  isOpen(session: Session, path: string, method: 'GET' | 'POST' = 'GET'): boolean {
    const route = this.routeFor(method, path.replace(/\.json$/, ''))
    return route === undefined || accessProblem(session, route) === null
  }

  /** The page for a URL without the base path: of a live part its own, of an action the one above. */
  pageOf(url: string): string {
    const [path = ''] = url.split('?')
    if (this.routeFor('POST', path) && !this.routeFor('GET', path)) {
      const above = path.slice(0, path.lastIndexOf('/'))
      return this.routeFor('GET', above) ? above : '/'
    }
    return path.replace(/\/-\/.*/, '') + url.slice(path.length)
  }

  /**
   * A closed link becomes its text. A closed button or form is left out, and so is an `Offer` that
   * has a closed link or form. The URLs of `html` include the base path.
   */
  usable(html: string, session: Session): string {
    const isOpen = (tag: string): boolean => {
      const path = TARGET.exec(tag)?.[1]?.slice(this.base.length)
      const method = tag.includes(' method="post"') ? 'POST' : 'GET'
      return path === undefined || this.isOpen(session, path, method)
    }
    return html
      .replace(OFFER, (_, offer: string) =>
        (offer.match(START_TAG) ?? []).every(isOpen) ? offer : '',
      )
      .replace(FORM, (form, tag: string) => (isOpen(tag) ? form : ''))
      .replace(LINK, (link, tag: string, text: string) => {
        if (isOpen(tag)) return link
        return BUTTON.test(tag) ? '' : `${tag.replace(TARGET, '')}${text}</a>`
      })
  }
}
