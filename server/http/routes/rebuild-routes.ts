// Previews and runs a rebuild of the shardmasters from what the groups know (shardmaster/rebuild/).

import * as z from 'zod'
import { GID_MAX, GROUPS_MAX, REASON_LENGTH_MAX } from '../../base/limits.ts'
import type { ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { readJson } from '../gate/json.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import { jsonOf, jsonWith, type Route } from '../route.ts'

type Execute = (exchange: Exchange, request: ShardmasterRequest) => Promise<HttpResponse | Problem>

const BODY = z.strictObject({
  without: z.array(z.int().min(1).max(GID_MAX)).max(GROUPS_MAX).optional(),
  reason: z.string().max(REASON_LENGTH_MAX).optional(),
})

const integer = (description: string) => ({ type: 'integer', description })
const integers = (description: string) => ({
  type: 'array',
  items: { type: 'integer' },
  description,
})

const PLAN = {
  need: {
    enum: ['recovered', 'behind', null],
    description: 'recovered: by force; behind: a group knows a configuration that is missing here',
  },
  isComplete: { type: 'boolean', description: 'false: groups are still reporting, ask again' },
  own: integer('the newest configuration of this shardmaster'),
  newest: integer('the newest configuration that anybody knows; later ones are lost'),
  next: integer('the number with which the history will continue'),
  groups: {
    type: 'array',
    items: {
      type: 'object',
      properties: {
        gid: { type: 'integer' },
        state: { enum: ['reported', 'leaderless', 'empty', 'silent'] },
        config: { type: ['integer', 'null'] },
        shards: integer('how many it holds, or is assumed to hold'),
      },
    },
  },
  absent: integers('groups that did not report'),
  unlocated: integers('shards that no reporting group holds'),
  moving: integers('shards whose unfinished move starts again'),
  warnings: { type: 'array', items: { type: 'string' } },
}

export function rebuildRoutes(execute: Execute): readonly Route[] {
  return [
    {
      method: 'GET',
      path: '/v1/rebuild',
      role: 'admin',
      doc: {
        operationId: 'preview-rebuild',
        summary: 'Preview a rebuild of the shardmasters from what the groups know',
        description: 'Needs no leader. Repeat it until `isComplete`, which takes up to 3 s.',
        responses: { 200: { description: 'the preview', ...jsonWith(PLAN) } },
      },
      handle: exchange => execute(exchange, { type: 'planRebuild' }),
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
        requestBody: {
          required: true,
          content: { 'application/json': { schema: z.toJSONSchema(BODY), example: {} } },
        },
        responses: {
          200: { description: 'the latest configuration', ...jsonOf('Config') },
          409: {
            description: 'conflict: a group did not report, or the cluster version is below 3',
          },
        },
      },
      handle: async exchange => {
        const body = await readJson(exchange, BODY, CHANGE_BYTES_MAX)
        if (isProblem(body)) return body
        const { without = [], reason = '' } = body
        const actor = exchange.grant?.name ?? ''
        return execute(exchange, { type: 'rebuild', without, servers: [], actor, reason })
      },
    },
  ]
}
