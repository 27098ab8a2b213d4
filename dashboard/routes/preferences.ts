// What a browser remembers in cookies: its time zone, and the time range that it showed last. Both
// dashboards of a cluster can read them, and they need no scripts.

import type { MiddlewareHandler } from 'hono'
import { type CookieOptions, endCookie, getCookie, setCookie } from '../auth/cookie.ts'
import { inUtc, linkTo, type RangeUse, rangeOf, type TimeRange } from '../model/time-range.ts'
import { type TimeZone, UTC, zoneNamed } from '../model/time-zone.ts'
import { withLocalTimes } from '../views/local-times.ts'
import type { Env, Request, Site } from './context.ts'

/** Set by assets/time-zone.js. */
const BROWSER_ZONE = 'shardglass_browser_zone'
const ZONE_SECONDS = 365 * 86_400
/** A range with an end is forgotten after this time, so that it does not hide the next incident. */
const PAST_RANGE_SECONDS = 1_800

/** `chosen` overrides `browser`. Each is null if it is not known. */
export function zonesOf(
  { cookie }: Site,
  request: Request,
): { readonly chosen: TimeZone | null; readonly browser: TimeZone | null } {
  return {
    chosen: zoneNamed(cookieOf(request, named(cookie, 'zone').name)),
    browser: zoneNamed(cookieOf(request, BROWSER_ZONE)),
  }
}

/** The header that stores the chosen zone. With null, the browser's zone applies again. */
export function zoneCookie({ cookie }: Site, zone: TimeZone | null): string {
  const options = named(cookie, 'zone')
  if (zone === null) return endCookie(options)
  return `${setCookie(options, zone.name)}; Max-Age=${ZONE_SECONDS}`
}

/** Sets `zone`, and converts the times of an HTML response to it. */
export function localTimes(site: Site): MiddlewareHandler<Env> {
  return async (request, next) => {
    const { chosen, browser } = zonesOf(site, request)
    const zone = chosen ?? browser ?? UTC
    request.set('zone', zone)
    await next()
    const { status, headers } = request.res
    if (zone === UTC || !headers.get('content-type')?.startsWith('text/html')) return
    request.res = new Response(withLocalTimes(await request.res.text(), zone), { status, headers })
  }
}

/** The query of a page, with its range in UTC. If it has no range, it gets the remembered one. */
export function withKeptRange(
  site: Site,
  request: Request,
  query: URLSearchParams,
  use: RangeUse,
): URLSearchParams {
  const now = site.services.nowMs()
  if (query.has('from') || query.has('to')) {
    const converted = inUtc(query, zoneNamed(query.get('zone')) ?? UTC, now)
    converted.delete('zone')
    return query.has('zone') ? converted : query
  }
  const kept = new URLSearchParams(cookieOf(request, named(site.cookie, 'range').name))
  const { fields, ignored } = rangeOf(kept, now, use)
  if (!(kept.get('from') || kept.get('to')) || ignored.length > 0) return query
  return new URLSearchParams([...query, ...Object.entries(fields).filter(([, text]) => text)])
}

/** The header that remembers a range. */
export function rangeCookie({ cookie }: Site, { fields }: TimeRange): string {
  const header = setCookie(named(cookie, 'range'), linkTo('', fields).slice(1))
  return fields.to === '' ? header : `${header}; Max-Age=${PAST_RANGE_SECONDS}`
}

/** Cookies ignore ports, so these share the name that keeps the sessions of two clusters apart. */
function named(session: CookieOptions, suffix: string): CookieOptions {
  return { ...session, name: `${session.name}_${suffix}` }
}

function cookieOf({ req }: Request, name: string): string | undefined {
  return getCookie(req.header('cookie') ?? '', name)
}
