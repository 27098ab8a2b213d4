// `/time-zone`: the form that chooses a time zone other than the browser's, and its post.

import { Hono } from 'hono'
import { redirect, safeTarget } from '../exchange.ts'
import { zoneNamed } from '../model/time-zone.ts'
import { ZoneForm } from '../views/zone-form.tsx'
import type { Env, Site } from './context.ts'
import { ownForm } from './guards.ts'
import { zoneCookie, zonesOf } from './preferences.ts'

/** For a session of any role: the choice changes nothing but a cookie. */
export function timeZoneRoutes(site: Site): Hono<Env> {
  const { responses } = site
  return new Hono<Env>()
    .get('/time-zone', request => {
      const { session } = request.var
      const to = safeTarget(request.req.query('to') ?? null)
      const form = <ZoneForm {...zonesOf(site, request)} session={session} to={to} />
      return responses.html(200, { title: 'Time zone', session, section: null }, form)
    })
    .post('/time-zone', ownForm(site), request => {
      const { form } = request.var
      return site.submissions.once(request, form, async () => {
        const zone = zoneNamed(form.get('zone'))
        if (zone === null && form.get('zone'))
          return responses.error(
            request,
            400,
            'There is no such time zone: choose one of the list.',
          )
        return redirect(safeTarget(form.get('to')), { 'set-cookie': zoneCookie(site, zone) })
      })
    })
}
