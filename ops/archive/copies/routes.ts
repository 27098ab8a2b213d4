// The routes by which archives copy each other, and tell their agents how far they are.

import { jsonOf } from '../../../server/base/json.ts'
import { anyInteger, anyList } from '../../../server/base/lenient-schema.ts'
import { anyObject, opaque } from '../../../server/base/schema.ts'
import type { Exchange, HttpResponse } from '../../../server/http/exchange.ts'
import { isProblem, type Problem, problem } from '../../../server/http/gate/problem.ts'
import { jsonBody, jsonResponse, jsonWith, type Route } from '../../../server/http/route.ts'
import { COPIES_PATH, copies } from '../../../server/shardmaster/fleet/report.ts'
import { wholeOf } from '../../../server/telemetry/history/history-route.ts'
import { type ArchiveRoutesOptions, respondTo } from '../archive-routes.ts'
import { FEED_PATH } from './copier.ts'
import { feedCursor } from './page.ts'

export function copyRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  const query = ['after', 'seen']
  const page = jsonWith({
    version: anyInteger,
    violations: opaque(anyList(anyObject)),
    page: opaque(anyObject),
  })
  return [
    {
      method: 'GET',
      path: FEED_PATH,
      role: 'admin',
      isForPeers: true,
      query,
      doc: {
        operationId: 'feed',
        summary: 'Key history, notable spans and violations; used by the other archive',
        parameters: query.map(name => ({ name, in: 'query', schema: { type: 'string' } })),
        responses: { 200: { description: 'the next page', ...page } },
      },
      handle: exchange => nextPage(options, exchange),
    },
    {
      method: 'GET',
      path: COPIES_PATH,
      role: 'monitor',
      doc: {
        operationId: 'copies',
        summary: 'The archives that this one has caught up with',
        responses: { 200: { description: 'their base URLs', ...jsonBody(copies.json) } },
      },
      handle: () => jsonResponse({ copiedFrom: options.copiedFrom?.() ?? [] }),
    },
  ]
}

async function nextPage(
  options: ArchiveRoutesOptions,
  { query }: Exchange,
): Promise<HttpResponse | Problem> {
  const { feed, audit } = options.archive
  const after = feedCursor.safeParse(jsonOf(Buffer.from(query.get('after') ?? '{}'))).data
  const seen = wholeOf(query.get('seen'))
  if (after === undefined || seen === -1)
    return problem('bad-request', 'after and seen must be the cursor and version of a page')
  if (seen !== null) await feed.follow(seen)
  const head = `"version":${feed.version},"violations":${JSON.stringify(audit.violations)}`
  const response = await respondTo(options, { type: 'feed', after })
  return isProblem(response) ? response : { ...response, body: `{${head},"page":${response.body}}` }
}
