// The audit's part of the archive's HTTP API.

import { problem } from '../../../server/http/gate/problem.ts'
import { jsonOf, jsonResponse, type Route } from '../../../server/http/route.ts'
import type { AuditService } from './service.ts'

export function auditRoutes(audit: AuditService): readonly Route[] {
  return [reportRoute(audit), acknowledgeRoute(audit)]
}

function reportRoute(audit: AuditService): Route {
  return {
    method: 'GET',
    path: '/v1/audit',
    role: 'monitor',
    doc: {
      operationId: 'audit',
      summary: 'What the audit has checked, what it has not seen, and violations',
      responses: { 200: { description: 'the results so far', ...jsonOf('Audit') } },
    },
    handle: () => jsonResponse(audit.report()),
  }
}

function acknowledgeRoute(audit: AuditService): Route {
  return {
    method: 'POST',
    path: '/v1/audit/acknowledge',
    role: 'admin',
    query: ['id'],
    unreadBody: [],
    doc: {
      operationId: 'acknowledge-violation',
      summary: 'Mark a violation as dealt with',
      description: 'It stays listed, but raises no alert. If it occurs again, a new one is opened.',
      parameters: [{ name: 'id', in: 'query', required: true, schema: { type: 'integer' } }],
      responses: {
        200: { description: 'acknowledged, now or earlier', ...jsonOf('Violation') },
        404: { description: 'there is no such violation' },
      },
    },
    handle: ({ query, grant }) => {
      const id = query.get('id') ?? ''
      if (!/^\d{1,15}$/.test(id)) return problem('bad-request', 'id must be a whole number')
      const violation = audit.acknowledge(Number(id), grant?.name ?? '')
      if (violation === null) return problem('not-found', `there is no violation ${id}`)
      return jsonResponse(violation)
    },
  }
}
