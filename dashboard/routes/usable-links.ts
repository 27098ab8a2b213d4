// Gives auth/links.ts the routes of all pages and actions, and applies it to the responses.

import type { MiddlewareHandler } from 'hono'
import { TrieRouter } from 'hono/router/trie-router'
import { Links } from '../auth/links.ts'
import type { Action, AnyPage } from '../page.ts'
import { type DashboardOptions, type Env, routeOf, type Site } from './context.ts'

export function linksOf({ pages, actions, cookie }: DashboardOptions): Links {
  const router = new TrieRouter<AnyPage | Action>()
  for (const page of pages) router.add('GET', routeOf(page.path, page.patterns), page)
  for (const action of actions) router.add('POST', routeOf(action.path), action)
  return new Links((method, path) => router.match(method, path)[0][0]?.[0], cookie.base)
}

/** Applies `Links.usable` to every HTML response. It needs the guard `loggedIn` before it. */
export function usableLinks({ links }: Site): MiddlewareHandler<Env> {
  return async (request, next) => {
    await next()
    const { status, headers } = request.res
    if (!headers.get('content-type')?.startsWith('text/html')) return
    const html = links.usable(await request.res.text(), request.var.session)
    request.res = new Response(html, { status, headers })
  }
}
