// The OpenAPI entries of the archive's routes, generated from the schemas of their responses.

import { jsonSchemaOf } from '../../server/http/gate/json.ts'
import type { OperationDoc } from '../../server/http/route.ts'
import * as shape from '../../server/telemetry/otlp/archive-responses.ts'
import { AUDIT_STAMP_HEADER } from '../../server/telemetry/otlp/span-model.ts'
import { LIMIT_MAX } from './archive-query.ts'
import { auditReport, violation } from './audit/report.ts'
import { TIME_FORMS } from './times.ts'

const SCHEMAS = {
  Trace: shape.traceAnswer,
  Instance: shape.instanceAnswer,
  Instances: shape.instancesAnswer,
  Handoffs: shape.handoffsAnswer,
  Handoff: shape.handoffAnswer,
  Timeline: shape.timelineAnswer,
  Spans: shape.spansAnswer,
  Request: shape.requestAnswer,
  SlowRequests: shape.slowRequestsAnswer,
  Scan: shape.scanAnswer,
  ArchiveStatus: shape.archiveStatus,
  Audit: auditReport,
  Violation: violation,
} as const

export function archiveSchemas(): Readonly<Record<string, unknown>> {
  return Object.fromEntries(
    Object.entries(SCHEMAS).map(([name, schema]) => [name, jsonSchemaOf(schema, 'output')]),
  )
}

const PARAMETERS: Readonly<Record<string, object>> = {
  gid: {
    schema: { type: 'integer', minimum: 0 },
    description: "group, for a request its shard's owner; 0: the shardmasters",
  },
  shard: { schema: { type: 'integer', minimum: 0 } },
  config: { schema: { type: 'integer', minimum: 0 } },
  minMicros: { schema: { type: 'integer', minimum: 0 }, description: 'minimum duration, µs' },
  origin: { schema: { enum: ['own', 'inherited', 'noop'] } },
  outcome: { schema: { type: 'string' }, description: 'ok, or a reason' },
  name: { schema: { type: 'string' }, description: 'name of the span, such as paxos.instance' },
  only: { schema: { enum: ['slow', 'failed'] }, description: 'default: both' },
  tokenName: {
    description: 'only requests with the token of this name',
    schema: { type: 'string' },
  },
  keyHash: {
    schema: { type: 'string', pattern: '^[0-9a-f]{16}$' },
    description: 'the attribute shardglass.key_hash; faster together with shard',
  },
  class: { schema: { enum: shape.RETENTION_CLASSES }, description: 'retention class' },
  reverse: { schema: { type: 'boolean', default: false }, description: 'latest first' },
  order: { schema: { enum: ['newest', 'slowest'], default: 'newest' } },
  limit: { schema: { type: 'integer', minimum: 1, maximum: LIMIT_MAX, default: 100 } },
  before: { schema: { type: 'string' }, description: '`next` of the previous page' },
  from: {
    schema: { type: 'string' },
    description: `ms since 1970, ${TIME_FORMS}`,
  },
  to: { schema: { type: 'string' }, description: 'likewise' },
}

export function listDoc(
  operationId: string,
  summary: string,
  schema: keyof typeof SCHEMAS,
  query: readonly string[],
): OperationDoc {
  const parameters = query.map(name => ({ name, in: 'query', ...PARAMETERS[name] }))
  return { operationId, summary, parameters, responses: { 200: ok(schema) } }
}

export function itemDoc(
  operationId: string,
  summary: string,
  schema: keyof typeof SCHEMAS,
  inPath: Readonly<Record<string, object>>,
): OperationDoc {
  const parameters = Object.entries(inPath).map(([name, of]) => {
    return { name, in: 'path', required: true, schema: of }
  })
  const absent = { description: 'not found: never received, or no longer retained' }
  return { operationId, summary, parameters, responses: { 200: ok(schema), 404: absent } }
}

export const NUMBER = { type: 'integer', minimum: 0 }
export const TRACE_ID = { type: 'string', pattern: '^[0-9a-fA-F]{32}$' }

export const STATUS_DOC: OperationDoc = {
  operationId: 'archive-status',
  summary: 'Archive contents and ingestion counters',
  responses: { 200: ok('ArchiveStatus') },
}

const binary = { schema: { type: 'string', format: 'binary' } }

/**
 * Documents an error response of the export route. OTLP reports an error as a Status message in the
 * request's encoding; a request that is neither JSON nor protobuf gets problem+json.
 */
const exportError = (description: string) => ({
  description,
  content: {
    'application/json': { schema: { type: 'object', properties: { message: { type: 'string' } } } },
    'application/x-protobuf': binary,
    'application/problem+json': { schema: { $ref: '#/components/schemas/Problem' } },
  },
})

export const EXPORT_DOC: OperationDoc = {
  operationId: 'export',
  summary: 'OTLP/HTTP: spans of any exporter',
  description:
    'ExportTraceServiceRequest in JSON or protobuf, plain or gzip. The response is sent ' +
    'once the batch is written, so it survives kill -9. Spans are deduplicated by trace ' +
    'and span id, so a batch is safe to retry. partialSuccess counts the rejected spans.',
  requestBody: {
    required: true,
    content: { 'application/json': { schema: {} }, 'application/x-protobuf': binary },
  },
  responses: {
    200: {
      description: 'ExportTraceServiceResponse, in the encoding of the request',
      headers: {
        [AUDIT_STAMP_HEADER]: {
          description: "the audit's logical time, which nodes echo",
          schema: { type: 'string' },
        },
      },
      content: { 'application/json': { schema: {} }, 'application/x-protobuf': binary },
    },
    400: exportError('the body does not match its content type'),
    413: exportError('too large, before or after decompression'),
    503: exportError('no-room: the disk is full; overloaded: the queue is full. Retry later'),
    default: exportError('errors are a Status in the encoding of the request'),
  },
}

function ok(schema: keyof typeof SCHEMAS) {
  const content = { 'application/json': { schema: { $ref: `#/components/schemas/${schema}` } } }
  return { description: 'found', content }
}
