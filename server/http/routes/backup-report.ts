// Routes that record a finished backup at the shardmasters, or retire a backup job. The client must
// report this, since only it knows when the backup is durable.

import * as z from 'zod'
import { anyInteger } from '../../base/lenient-schema.ts'
import { described } from '../../base/schema.ts'
import { JOB_NAME, JOB_NAME_RULE } from '../../shardmaster/last-backup.ts'
import type { ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { Exchange } from '../exchange.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { readJson } from '../gate/json.ts'
import { isProblem } from '../gate/problem.ts'
import { jsonWith, type Route } from '../route.ts'
import type { Execute } from './machine-routes.ts'

const UNNAMED = z.strictObject({ alertAfterMs: z.int().min(0) })
const JOB = z.strictObject({ job: z.string().regex(JOB_NAME, `must be ${JOB_NAME_RULE}`) })
/** Up to the last time that a Date can hold, so that every reader can print it. */
const TIME = z.int().min(0).max(8.64e15)
const EXTENT = z
  .strictObject({ bytes: z.int().min(0), from: TIME, to: TIME })
  .refine(({ from, to }) => from <= to, 'from must not be after to')
const NAMED = JOB.extend({
  ...UNNAMED.shape,
  extent: EXTENT.optional(),
  isHousekeepingFailing: z.boolean().optional(),
})

const alertAfterMs = {
  type: 'integer',
  minimum: 0,
  description: 'when the next backup is overdue; 0: never',
}
const job = { type: 'string', pattern: JOB_NAME.source }
const extent = {
  type: 'object',
  description:
    'the size of what the job holds, and its first and last restore point in ms since 1970',
  required: ['bytes', 'from', 'to'],
  properties: { bytes: { type: 'integer' }, from: { type: 'integer' }, to: { type: 'integer' } },
}
const isHousekeepingFailing = {
  type: 'boolean',
  description: 'the job cannot delete old chains or begin a new one',
}
const RECORDED = {
  description: 'recorded',
  ...jsonWith({ at: described(anyInteger, 'ms since 1970') }),
}

export function backupReportRoutes<Served>(execute: Execute<Served>): readonly Route<Served>[] {
  const handler =
    <Body extends object>(schema: z.ZodType<Body>, requestOf: (body: Body) => ShardmasterRequest) =>
    async (exchange: Exchange, entry: Served) => {
      const body = await readJson(exchange, schema, CHANGE_BYTES_MAX)
      if (isProblem(body)) return body
      return execute(entry, exchange, requestOf(body))
    }
  return [
    {
      method: 'POST',
      path: '/v1/last-backup',
      role: 'backup',
      doc: {
        operationId: 'report-backup',
        summary: 'Record that a backup was just made, without naming its job',
        requestBody: bodyOf({ alertAfterMs }, { alertAfterMs: 0 }),
        responses: {
          200: RECORDED,
          409: { description: 'conflict: the cluster version is below 3' },
        },
      },
      handle: handler(UNNAMED, body => ({ type: 'backupMade', ...body })),
    },
    {
      method: 'POST',
      path: '/v1/backup-jobs',
      role: 'backup',
      doc: {
        operationId: 'report-backup-job',
        summary: 'Record that a job has just made a backup, for the alert on its age',
        requestBody: bodyOf(
          { job, alertAfterMs },
          { job: 'nightly', alertAfterMs: 93_600_000 },
          { extent, isHousekeepingFailing },
        ),
        responses: {
          200: RECORDED,
          400: { description: 'bad-request: also if there are too many jobs' },
          409: { description: 'conflict: the cluster version is below 4' },
        },
      },
      handle: handler(NAMED, ({ extent: held, isHousekeepingFailing: isFailing, ...body }) => ({
        type: 'backupJob',
        ...body,
        ...(held && { extent: held }),
        ...(isFailing && { isHousekeepingFailing: true }),
      })),
    },
    {
      method: 'POST',
      path: '/v1/backup-jobs/retire',
      role: 'admin',
      doc: {
        operationId: 'retire-backup-job',
        summary: 'Stop expecting backups of a job',
        requestBody: bodyOf({ job }, { job: 'nightly' }),
        responses: {
          200: RECORDED,
          400: { description: 'bad-request: also if there is no such job' },
          409: { description: 'conflict: the cluster version is below 4' },
        },
      },
      handle: handler(JOB, body => ({ type: 'backupJob', ...body, alertAfterMs: null })),
    },
  ]
}

function bodyOf(required: object, example: object, optional: object = {}) {
  const properties = { ...required, ...optional }
  const schema = { type: 'object', required: Object.keys(required), properties }
  return { required: true, content: { 'application/json': { schema, example } } }
}
