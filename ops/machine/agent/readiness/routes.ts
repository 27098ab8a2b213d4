// The agent's routes for rollouts: the readiness probe, and an operator's override of it.

import type { Exchange, HttpResponse } from '../../../../server/http/exchange.ts'
import { type Problem, problem } from '../../../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../../../server/http/route.ts'
import { OVERRIDE_PATH, parseSubjects, SUBJECTS_EXPECTED } from './override.ts'
import { type Readiness, reasonsOf, textOf } from './readiness.ts'

export function readinessRoutes(readiness: Readiness): readonly Route[] {
  return [
    {
      method: 'GET',
      path: '/readyz/rollout',
      role: 'public',
      doc: { summary: 'The machine serves, and a rollout may go on; 503 otherwise' },
      handle: () => probe(readiness),
    },
    {
      method: 'POST',
      path: OVERRIDE_PATH,
      role: 'admin',
      query: ['for'],
      unreadBody: ['for'],
      doc: { summary: 'Be ready without these groups or services' },
      handle: exchange => override(readiness, exchange),
    },
  ]
}

function probe(readiness: Readiness): HttpResponse | Problem {
  const { blocking, overridden } = readiness.check()
  if (blocking.length > 0) return problem('not-ready', textOf(blocking))
  return jsonResponse({
    status: 'ready',
    ...(overridden.length > 0 && { overridden: reasonsOf(overridden) }),
  })
}

function override(readiness: Readiness, { query, grant }: Exchange): HttpResponse | Problem {
  const subjects = parseSubjects(query.get('for') ?? '')
  if (subjects === null) return problem('bad-request', `"for" must ${SUBJECTS_EXPECTED}`)
  const { blocking, overridden } = readiness.override(subjects, grant?.name ?? '')
  return jsonResponse({ overridden: reasonsOf(overridden), waitsFor: reasonsOf(blocking) })
}
