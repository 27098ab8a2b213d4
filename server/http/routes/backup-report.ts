// `POST /v1/last-backup`: tells the shardmasters that a backup was made. Only its maker knows that it is durable.

import * as z from 'zod'
import type { ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { Answer, Exchange } from '../exchange.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { readJson } from '../gate/json.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import { jsonWith, type Route } from '../route.ts'

type Execute = (exchange: Exchange, request: ShardmasterRequest) => Promise<Answer | Problem>

const REPORT = z.strictObject({ alertAfterMs: z.int().min(0) })
const alertAfterMs = {
  type: 'integer',
  minimum: 0,
  description: 'when the next backup is overdue; 0: never',
}
const schema = { type: 'object', required: ['alertAfterMs'], properties: { alertAfterMs } }

export function backupReportRoute(execute: Execute): Route {
  return {
    method: 'POST',
    path: '/v1/last-backup',
    role: 'backup',
    doc: {
      operationId: 'report-backup',
      summary:
        'Record that a backup was just made, for the alert on its age; used by shardctl backup',
      requestBody: {
        required: true,
        content: { 'application/json': { schema, example: { alertAfterMs: 0 } } },
      },
      responses: {
        200: {
          description: 'recorded',
          ...jsonWith({ at: { type: 'integer', description: 'ms since 1970' } }),
        },
        409: { description: 'conflict: the cluster version is below 3' },
      },
    },
    handle: async exchange => {
      const body = await readJson(exchange, REPORT, CHANGE_BYTES_MAX)
      return isProblem(body) ? body : execute(exchange, { type: 'backupMade', ...body })
    },
  }
}
