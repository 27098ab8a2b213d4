// The route of each action: a form post, behind the checks of its role and its CSRF secret.

import { Hono } from 'hono'
import { ShardglassError } from '../../server/client/clerk.ts'
import { Refused } from '../auth/login-page.tsx'
import { redirect } from '../exchange.ts'
import { type Action, errorText, type Outcome } from '../page.ts'
import { type Env, type Request, routeOf, type Site } from './context.ts'
import { ownForm, permitted } from './guards.ts'

/** The routes of all actions. They need the guard `loggedIn` before them. */
export function actionRoutes(site: Site): Hono<Env> {
  const app = new Hono<Env>()
  for (const action of site.actions) {
    app.post(
      routeOf(action.path),
      permitted(site, action),
      ownForm(site, action.bytesMax),
      request => respond(site, action, request),
    )
  }
  return app
}

async function respond(site: Site, action: Action, request: Request): Promise<Response> {
  const { services, responses } = site
  const { session, form } = request.var
  const context = { services, session, params: request.req.param(), query: new URLSearchParams() }
  const outcome = await action.run(context, form).catch(failureOf)
  if (outcome.type === 'go') return redirect(outcome.to)
  const { status, title, section, body } = outcome
  return responses.html(status, { title, section, session }, body)
}

function failureOf(error: unknown): Outcome {
  if (!(error instanceof ShardglassError)) throw error
  const body = <Refused text={errorText(error)} />
  const status = error.status ?? 503
  return { type: 'show', status, section: 'overview', title: 'Request failed', body }
}
