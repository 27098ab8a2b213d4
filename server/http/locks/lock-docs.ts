// The OpenAPI descriptions of `/v1/locks`.

import { anyInteger, anyList, anyText, orNull } from '../../base/lenient-schema.ts'
import { described, measured, nullable, object } from '../../base/schema.ts'
import { header, jsonBody, jsonWith, type Method, type OperationDoc } from '../route.ts'
import { waitParameter } from '../watch/wait.ts'

const STRING = { type: 'string' }
const TTL = {
  name: 'ttl',
  in: 'query',
  description: 'how long the lock lasts without a renewal: seconds, or a duration such as 1min',
  schema: STRING,
}
const IF_MATCH = {
  ...header('If-Match', 'the ETag with which the lock was granted'),
  required: true,
  example: '"7"',
}
const LEASE = {
  description: 'the caller holds the lock',
  headers: { ETag: { description: 'the fencing token, in quotes', schema: STRING } },
  ...jsonWith({
    version: described(anyInteger, 'the fencing token: higher for each later holder'),
    ttl: described(measured, 'at least these seconds remained at the response'),
  }),
}

const client = object({ version: anyInteger, value: anyText, ttl: orNull(measured) })
export const lockQueue = object({
  holder: nullable(client),
  waiters: anyList(client),
  waiting: anyInteger,
})

export const LOCK_DOCS: Readonly<Record<Method, OperationDoc>> = {
  POST: {
    operationId: 'acquire-lock',
    summary: 'Acquire a lock, waiting in order of arrival',
    description: 'A caller that disconnects leaves the queue. The holder must renew the lock.',
    parameters: [
      { ...TTL, schema: { ...STRING, default: '10' } },
      waitParameter('for the lock'),
      header(
        'Idempotency-Key',
        'a new UUID for each acquire: a retry with it gets the lock back if it is still held, and otherwise queues again',
      ),
    ],
    requestBody: {
      required: false,
      description: 'a label that tells others who holds the lock, up to 1 KiB',
      content: { 'text/plain': { schema: STRING, example: 'worker-7' } },
    },
    responses: { 200: LEASE, 409: { description: 'lock-held: the wait ran out' } },
  },
  PUT: {
    operationId: 'renew-lock',
    summary: 'Renew a lock; due every third of its TTL, and safe to retry',
    description: 'A lease that already lasts longer than `ttl` stays as it is.',
    parameters: [{ ...TTL, required: true, example: '10' }, IF_MATCH],
    responses: { 200: LEASE, 412: { description: 'condition-failed: the lock is lost' } },
  },
  DELETE: {
    operationId: 'release-lock',
    summary: 'Release a lock; safe to retry',
    parameters: [IF_MATCH],
    responses: { 204: { description: 'the lock is released, or was already gone' } },
  },
  GET: {
    operationId: 'inspect-lock',
    summary: "Read a lock's holder and queue",
    responses: {
      200: {
        description: 'the holder, the first 1,000 waiters in order, and the number of all waiters',
        ...jsonBody(lockQueue.json),
      },
    },
  },
}
