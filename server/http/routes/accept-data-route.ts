// `POST /v1/config/recover`. A group that finds its data missing, for example after its directories
// were emptied, refuses to serve (shardmaster/recovery/empty-start.ts). With this route an operator lets it
// continue with its current directories.

import * as z from 'zod'
import { GID_MAX, REASON_LENGTH_MAX } from '../../base/limits.ts'
import type { RecoveryChange } from '../../shardmaster/recovery/change.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { jsonSchemaOf, readJson } from '../gate/json.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import { jsonBody, jsonOf, type Route } from '../route.ts'

type Apply<Served> = (
  entry: Served,
  exchange: Exchange,
  input: { readonly change: RecoveryChange; readonly reason: string | undefined },
) => Promise<HttpResponse | Problem>

const BODY = z.strictObject({
  gid: z.int().min(1).max(GID_MAX),
  formation: z.string().regex(/^[0-9a-z+.-]{1,200}$/),
  reason: z.string().max(REASON_LENGTH_MAX).optional(),
})

export function acceptDataRoute<Served>(apply: Apply<Served>): Route<Served> {
  const example = { gid: 1, formation: '1f2e3d4c-5b6a7988-0a1b2c3d' }
  return {
    method: 'POST',
    path: '/v1/config/recover',
    role: 'admin',
    doc: {
      operationId: 'accept-data',
      summary: 'Let a group begin empty, or take back the directories that it had before',
      description:
        'For a group that reports `machine.isDataMissing`; `formation` comes from its /v1/status. ' +
        'Whatever its directories lack is lost. Takes If-Match and Idempotency-Key like other changes.',
      requestBody: { required: true, ...jsonBody(jsonSchemaOf(BODY), { example }) },
      responses: {
        200: { description: 'the new configuration', ...jsonOf('Config') },
        404: { description: 'the group is not known' },
        409: { description: 'conflict: the group still runs with its current data' },
      },
    },
    handle: async (exchange, entry) => {
      const body = await readJson(exchange, BODY, CHANGE_BYTES_MAX)
      if (isProblem(body)) return body
      const { gid, formation, reason } = body
      return apply(entry, exchange, {
        change: { op: 'recover', gid, replica: null, formation },
        reason,
      })
    },
  }
}
