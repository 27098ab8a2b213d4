// The four routes of each page: `PATH`, `PATH.json`, a live fragment at `PATH/-/NAME`, and the
// event stream of all its fragments at `PATH/-/live`.

import { Hono } from 'hono'
import { isInPlace, json, redirect } from '../exchange.ts'
import { rangeOf } from '../model/time-range.ts'
import { type AnyPage, type LoadedPage, loadPage, Missing, type PageContext } from '../page.ts'
import { guideBar } from '../views/guide.tsx'
import { jsonUrl, partOf, streamUrl } from '../views/part.tsx'
import type { RangeControlProps } from '../views/range-control.tsx'
import { RefusedForm } from '../views/refused-form.tsx'
import { type Env, type Request, routeOf, type Site } from './context.ts'
import { permitted, textQuery } from './guards.ts'
import { rangeCookie, withKeptRange } from './preferences.ts'

/** One request for a page, on any of its routes. */
type Visit = {
  readonly site: Site
  readonly request: Request
  readonly page: AnyPage
  readonly context: PageContext
  /** The path and query of the page itself. */
  readonly url: string
}

/** The routes of all pages. They need the guard `loggedIn` before them. */
export function pageRoutes(site: Site): Hono<Env> {
  const app = new Hono<Env>()
  // A token restricted to a key prefix may not see the overview, so it starts at the keys.
  app.get('/', async (request, next) =>
    request.var.session.grant.rights === null ? next() : redirect('/keys'),
  )
  for (const page of site.pages) {
    const add = (route: string, respond: (visit: Visit) => Response | Promise<Response>): void => {
      app.get(route, permitted(site, page), textQuery(site), request =>
        respond(visitOf(site, request, page)),
      )
    }
    const route = routeOf(page.path, page.patterns)
    add(`${route}/-/live`, stream)
    add(`${route}/-/:part{[a-z]+}`, fragment)
    add(jsonRoute(page), visit => withModel(visit, async model => json(model.json())))
    add(route, whole)
    if (page.path === '/overview') add('/', whole)
  }
  return app
}

/** A parameter of Hono is a whole segment, so one at the end of the path includes `.json`. */
function jsonRoute({ path, patterns = {} }: AnyPage): string {
  const last = lastParameter(path)
  if (last === undefined) return `${routeOf(path, patterns)}.json`
  return routeOf(path, { ...patterns, [last]: `(?:${patterns[last] ?? '[^/]+'})[.]json` })
}

function lastParameter(template: string): string | undefined {
  return /\{(\w+)\}$/.exec(template)?.[1]
}

function visitOf(site: Site, request: Request, page: AnyPage): Visit {
  const { path, url } = request.req
  const { search, searchParams: query } = new URL(url)
  const params: Record<string, string> = request.req.param()
  const last = lastParameter(page.path)
  if (last !== undefined && path.endsWith('.json')) {
    params[last] = (params[last] ?? '').replace(/\.json$/, '')
  }
  const context = {
    services: site.services,
    session: request.var.session,
    params,
    query,
    isInPlace: isInPlace(request.req.raw),
    isJson: path.endsWith('.json'),
    zone: request.var.zone.name,
  }
  return { site, request, page, context, url: path.replace(/\/-\/[a-z]+$/, '') + search }
}

async function withModel(
  { site, request, page, context }: Visit,
  respond: (model: LoadedPage) => Promise<Response>,
): Promise<Response> {
  const model = await loadPage(page, context)
  if (!(model instanceof Missing)) return respond(model)
  const form = RefusedForm({ path: request.req.path, query: context.query })
  return site.responses.error(request, model.status, model.text, page.section, form)
}

async function whole(visit: Visit): Promise<Response> {
  const { site, request, page, context, url } = visit
  const { query } = context
  const use = page.range?.(query) ?? null
  if (use === null) return framed(visit, null)
  // The range goes into the URL of the live parts, which therefore need no cookie and stay shared.
  const kept = withKeptRange(site, request, query, use)
  const range = rangeOf(kept, site.services.nowMs(), use)
  const { path } = request.req
  const response = await framed(
    {
      ...visit,
      context: { ...context, query: kept },
      url: kept === query ? url : `${path}?${kept}`,
    },
    { path, query: kept, sent: query, range, use, zone: request.var.zone },
  )
  if ((query.has('from') || query.has('to')) && range.ignored.length === 0)
    response.headers.append('set-cookie', rangeCookie(site, range))
  return response
}

function framed(visit: Visit, range: RangeControlProps | null): Promise<Response> {
  const { site, page, context, url } = visit
  return withModel(visit, model => {
    const frame = {
      title: model.title,
      section: page.section,
      session: context.session,
      live: page.partNames.length > 0 ? streamUrl(url) : null,
      isReloading: page.isReloading === true,
      jsonHref: jsonUrl(url),
      url,
      range,
    }
    const body = model.view(context, name => partOf(model, name, context, url))
    if (context.isInPlace) return site.responses.inPlace(200, body)
    return site.responses.html(200, frame, [guideBar(context, visit.request.req.path), body])
  })
}

function fragment(visit: Visit): Promise<Response> {
  const { site, request, page, context, url } = visit
  const { responses } = site
  const name = context.params.part ?? ''
  return withModel(visit, async model => {
    if (!page.partNames.includes(name)) {
      return responses.error(request, 404, 'The page has no such part.')
    }
    return responses.part(name, partOf(model, name, context, url))
  })
}

function stream({ site: { streams }, request, page, context, url }: Visit): Response {
  if (page.partNames.length === 0) return new Response('', { status: 404 })
  if (streams.isFull) return new Response('', { status: 503, headers: { 'retry-after': '10' } })
  const headers = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
  // The stream of a HEAD response would never be read.
  const isHead = request.req.method === 'HEAD'
  return new Response(isHead ? null : streams.stream(url, page, context, request.var.zone), {
    headers,
  })
}
