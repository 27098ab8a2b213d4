// The route by which `shardctl backup` runs one step of a backup on one replica. The steps are
// defined in shardkv/backup/protocol.ts.

import * as z from 'zod'
import { DecodeError } from '../../base/bytes.ts'
import { GROUP_SERVERS_MAX } from '../../base/limits.ts'
import { collectAfter } from '../../process/young-garbage.ts'
import {
  BACKUP_PATH,
  type BackupResult,
  type BackupStep,
  backupStep,
  encodeResult,
} from '../../shardkv/backup/protocol.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { routingOf } from '../gate/headers.ts'
import { readJson } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { KEYLESS } from '../request-trace.ts'
import { Body, CHUNK_BYTES } from '../responses/body.ts'
import { contentHeaders, type OperationDoc, type Route } from '../route.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

const BODY = z.strictObject({
  gid: z.int().positive(),
  step: z.unknown(),
  replica: z
    .int()
    .min(0)
    .max(GROUP_SERVERS_MAX - 1)
    .optional(),
})
const BODY_BYTES_MAX = 1024 * 1024
const MEDIA_TYPE = 'application/octet-stream'

const STEP_DOC = {
  type: 'object',
  required: ['op'],
  properties: { op: { enum: ['track', 'read', 'fence', 'release'] } },
}

const BODY_DOC = {
  type: 'object',
  required: ['gid', 'step'],
  properties: {
    gid: { type: 'integer' },
    step: STEP_DOC,
    replica: { type: 'integer', description: 'pass the step on to this replica of the group' },
  },
}

const DOC: OperationDoc = {
  operationId: 'backupStep',
  summary: 'Run one step of a backup on this replica',
  description:
    'Used by `shardctl backup`. The steps and their results may change between releases.',
  requestBody: {
    required: true,
    content: {
      'application/json': { schema: BODY_DOC, example: { gid: 1, step: { op: 'track' } } },
    },
  },
  responses: {
    200: {
      description: 'The result of the step, or a redirect to another replica',
      content: { [MEDIA_TYPE]: { schema: { type: 'string', format: 'binary' } } },
    },
  },
}

export function backupRoute(): Route<KvRoutesOptions> {
  const handle = (exchange: Exchange, options: KvRoutesOptions) => handleStep(options, exchange)
  return { method: 'POST', path: BACKUP_PATH, role: 'backup', doc: DOC, handle }
}

async function handleStep(
  { gateway }: KvRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const body = await readJson(exchange, BODY, BODY_BYTES_MAX)
  if (isProblem(body)) return body
  const { gid, replica } = body
  const step = stepOf(body.step)
  if (step === null) return problem('bad-request', 'step is not valid')
  const request = { type: 'backup', gid, step } as const
  const reply =
    replica === undefined
      ? (await gateway.call(request, { ...routing, isDirect: true })).reply
      : await gateway.callReplica(replica, request, routing.deadlineMs)
  const result: BackupResult =
    reply?.type === 'backup' ? reply.result : { type: 'redirect', leader: null }
  const trace = exchange.traced(result.type === 'refused', () => {
    const outcome = result.type === 'refused' ? result.reason : result.type
    const location = { ...KEYLESS, gid, slot: slotOf(result) }
    return { op: `backup ${step.op}`, outcome, ...location, attempts: [], tries: 1 }
  })
  const headers = [...contentHeaders(MEDIA_TYPE), ...trace]
  const pieces = encodeResult(result)
  const large = new Body(pieces)
  collectAfter(large.length)
  return { status: 200, headers, body: large.length > CHUNK_BYTES ? large : Buffer.concat(pieces) }
}

function stepOf(raw: unknown): BackupStep | null {
  try {
    return backupStep.decode(raw, { bytes: () => new Uint8Array(0), isStrict: true, further: 0 })
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

/** Returns the slot in which the step was decided, if the result names one. */
function slotOf(result: BackupResult): number | null {
  if (result.type === 'fenced') return result.slot
  return 'report' in result ? result.report.slot : null
}
