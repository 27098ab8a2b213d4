// Previews and runs a rebuild of the shardmasters from what the groups know (shardmaster/rebuild/).

import * as z from 'zod'
import { GID_MAX, GROUPS_MAX, REASON_LENGTH_MAX } from '../../base/limits.ts'
import { rebuildPlan } from '../../shardmaster/rebuild/messages.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { jsonSchemaOf, readJson } from '../gate/json.ts'
import { isProblem } from '../gate/problem.ts'
import { jsonBody, jsonOf, type Route } from '../route.ts'
import type { Execute } from './machine-routes.ts'

const BODY = z.strictObject({
  without: z.array(z.int().min(1).max(GID_MAX)).max(GROUPS_MAX).optional(),
  reason: z.string().max(REASON_LENGTH_MAX).optional(),
})

export function rebuildRoutes<Served>(execute: Execute<Served>): readonly Route<Served>[] {
  return [
    {
      method: 'GET',
      path: '/v1/rebuild',
      role: 'admin',
      doc: {
        operationId: 'preview-rebuild',
        summary: 'Preview a rebuild of the shardmasters from what the groups know',
        description: 'Needs no leader. Repeat it until `isComplete`, which takes up to 3 s.',
        responses: { 200: { description: 'the preview', ...jsonBody(rebuildPlan.json) } },
      },
      handle: (exchange, entry) => execute(entry, exchange, { type: 'planRebuild' }),
    },
    {
      method: 'POST',
      path: '/v1/rebuild',
      role: 'admin',
      doc: {
        operationId: 'rebuild',
        summary: 'Rebuild shardmasters that started empty or were recovered by force',
        description:
          'Switch off all former shardmasters first. `without` must name each absent group. ' +
          'Safe to retry: shardmasters that lack nothing return their latest configuration.',
        requestBody: { required: true, ...jsonBody(jsonSchemaOf(BODY), { example: {} }) },
        responses: {
          200: { description: 'the latest configuration', ...jsonOf('Config') },
          409: {
            description: 'conflict: a group did not report, or the cluster version is below 3',
          },
        },
      },
      handle: async (exchange, entry) => {
        const body = await readJson(exchange, BODY, CHANGE_BYTES_MAX)
        if (isProblem(body)) return body
        const { without = [], reason = '' } = body
        const actor = exchange.grant?.name ?? ''
        return execute(entry, exchange, { type: 'rebuild', without, servers: [], actor, reason })
      },
    },
  ]
}
