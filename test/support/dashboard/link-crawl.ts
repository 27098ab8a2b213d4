// Follows the links and GET forms of a dashboard as one user, and notes those that lead nowhere.

import { TrieRouter } from 'hono/router/trie-router'
import { accessProblem } from '../../../dashboard/auth/gate.ts'
import type { Session } from '../../../dashboard/auth/session.ts'
import { ACTIONS, PAGES } from '../../../dashboard/pages.ts'
import { routeOf } from '../../../dashboard/routes/context.ts'
import { sized } from '../size.ts'

export type Crawl = {
  /** The path templates of the pages that were opened. */
  readonly reached: Set<string>
  readonly faults: string[]
}

type Link = { readonly url: URL; readonly from: string; readonly isForm: boolean }
type Opened = { readonly status: number; readonly html: string }

const ORIGIN = 'http://dashboard.invalid'
/** The posts that every login may send. */
const OPEN_POSTS = ['/logout', '/time-zone']
/** Each replay links to that of the slot before it, and there are hundreds. */
const PATHS_PER_PAGE = sized(3, 70)
const ENTITIES = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'" }

const router = new TrieRouter()
for (const page of PAGES) router.add('GET', routeOf(page.path, page.patterns), page)
for (const action of ACTIONS) router.add('POST', routeOf(action.path), action)
const routeFor = (method: string, path: string) => router.match(method, path)[0][0]?.[0]

/**
 * Time ranges and filters make endless URLs. So a link is followed if its path is among the first
 * of its page, or if it gives its page an anchor, or a parameter that is new apart from its digits.
 */
export async function crawl(
  get: (url: string) => Promise<Response>,
  session: Pick<Session, 'grant'>,
  starts: readonly string[],
): Promise<Crawl> {
  const { reached, faults }: Crawl = { reached: new Set(), faults: [] }
  const opened = new Map<string, Opened>()
  const seen = new Set<string>()
  const paths = new Map<string, Set<string>>()
  const queue: Link[] = starts.map(url => ({ url: new URL(url, ORIGIN), from: '', isForm: false }))
  for (const { url, from, isForm } of queue) {
    const target = url.pathname + url.search
    const known = paths.getOrInsert(templateOf(url.pathname), new Set())
    if (known.size < PATHS_PER_PAGE) known.add(url.pathname)
    const traits = traitsOf(url, known.has(url.pathname))
    if (!opened.has(target) && traits.every(trait => seen.has(trait))) continue
    for (const trait of traits) seen.add(trait)
    const isNew = !opened.has(target)
    if (isNew) opened.set(target, await open(get, target))
    const { status, html } = opened.get(target)
    const anchor = decodeURIComponent(url.hash.slice(1))
    // A preview may refuse its change, and a form that is sent as it stands may lack a value.
    if (![200, 409].includes(status) && !(isForm && status === 400))
      faults.push(`${from} → ${target}: ${status}`)
    else if (anchor !== '' && !html.includes(` id="${anchor}"`))
      faults.push(`${from} → ${target}: no anchor ${anchor}`)
    if (!isNew || status !== 200) continue
    reached.add(templateOf(url.pathname === '/' ? '/overview' : url.pathname))
    queue.push(...linksIn(html, url))
    for (const path of postsIn(html).filter(path => !OPEN_POSTS.includes(path))) {
      const action = routeFor('POST', path)
      if (!action || accessProblem(session, action)) faults.push(`${target} posts to ${path}`)
    }
  }
  return { reached, faults: [...new Set(faults)] }
}

async function open(get: (url: string) => Promise<Response>, url: string): Promise<Opened> {
  const response = await get(url)
  if (response.status === 303) return open(get, response.headers.get('location'))
  return { status: response.status, html: await response.text() }
}

function templateOf(path: string): string {
  return routeFor('GET', path)?.path ?? path
}

function traitsOf({ pathname, searchParams, hash }: URL, isEarlyPath: boolean): string[] {
  // These two have a link on every page.
  if (pathname === '/time-zone') return [pathname]
  if (pathname.endsWith('.json')) return [`${templateOf(pathname.slice(0, -5))}.json`]
  const values = [...searchParams].map(([name, value]) => `${name}=${value.replace(/\d+/g, '0')}`)
  return [isEarlyPath ? pathname : '', ...values, hash].map(one => `${templateOf(pathname)} ${one}`)
}

function linksIn(html: string, page: URL): Link[] {
  const from = page.pathname + page.search
  const anchors = tagsIn(html, 'a').flatMap(({ href }) => href ?? [])
  const links = [
    ...anchors.map(href => ({ url: new URL(href, page), from, isForm: false })),
    ...formsIn(html)
      .filter(({ method }) => method === 'get')
      .flatMap(({ action, body }) =>
        queriesOf(body).map(query => action.replace(/#|$/, `?${query}$&`)),
      )
      .map(href => ({ url: new URL(href, page), from, isForm: true })),
  ]
  return links.filter(({ url }) => url.origin === ORIGIN)
}

function postsIn(html: string): string[] {
  return formsIn(html).flatMap(({ method, action }) => (method === 'post' ? action : []))
}

function formsIn(html: string) {
  return [...html.matchAll(/<form\b.*?<\/form>/gs)].map(([body]) => ({
    ...tagsIn(body, 'form')[0],
    body,
  }))
}

/** What a browser sends for each button of the form. None if the user must fill in a field first. */
function queriesOf(form: string): URLSearchParams[] {
  const inputs = tagsIn(form, 'input').filter(
    ({ type, checked }) => checked !== undefined || !['checkbox', 'radio'].includes(type),
  )
  if (inputs.some(({ required, value }) => required !== undefined && !value)) return []
  const selects = [...form.matchAll(/<select\b.*?<\/select>/gs)].map(([select]) => {
    const options = tagsIn(select, 'option')
    const chosen = options.find(({ selected }) => selected !== undefined) ?? options[0]
    return { name: tagsIn(select, 'select')[0].name, value: chosen?.value }
  })
  return tagsIn(form, 'button').map(button => {
    const fields = [...inputs, ...selects, button].filter(({ name }) => name !== undefined)
    return new URLSearchParams(fields.map(({ name, value = '' }) => [name, value]))
  })
}

/** The attributes of each element with this name. */
function tagsIn(html: string, name: string): Record<string, string>[] {
  const unescaped = (text = '') =>
    text.replace(/&(amp|lt|gt|quot|#39);/g, (_, key) => ENTITIES[key])
  return [...html.matchAll(new RegExp(`<${name}(\\s[^>]*)?>`, 'g'))].map(([, text = '']) =>
    Object.fromEntries(
      [...text.matchAll(/([\w:-]+)(?:="([^"]*)")?/g)].map(([, key, value]) => [
        key,
        unescaped(value),
      ]),
    ),
  )
}
