// The bodies of the routes below `/v1/clients`, for OpenAPI and for those who read them.

import * as z from 'zod'
import { REFUSAL_REASONS } from '../../http/clients/client-report.ts'

const time = z.number().describe('ms since 1970')
const rate = z.number().describe('per second')
const since = time.describe('when the node started, in ms since 1970; it knows nothing earlier')

const client = z.object({
  name: z.string(),
  requests: rate.describe('per second; each operation of a batch counts'),
  refused: rate,
  errors: rate,
  otherFailures: rate.default(0).describe('per second: rejected, unserved or dropped'),
  lastFailure: z.object({ at: time, cause: z.string(), op: z.string() }).nullable().default(null),
  watchLagSeconds: z.number().default(0),
  bytesIn: rate,
  bytesOut: rate,
  latency: z.array(rate).describe('in buckets up to 0.25 ms, 0.5 ms, … 4.096 s, and above'),
  watches: z.number(),
  lastUsedAt: time.nullable(),
  lastRefusal: z
    .object({
      at: time,
      reason: z.enum(REFUSAL_REASONS),
      endedAt: time.nullable(),
      op: z.string(),
      address: z.string(),
    })
    .nullable(),
})

export const CLIENTS_BODY = z.object({
  since,
  requests: rate.describe('per second, of all clients, whether listed or not'),
  bytes: rate.optional().describe('per second, in and out, of all clients'),
  hasMore: z.boolean(),
  clients: z.array(client),
})

export const USAGE_BODY = z.object({
  since,
  clients: z.array(z.object({ name: z.string(), lastUsedAt: time })),
})

export const LOCKS_BODY = z.object({
  count: z.number().describe('of all matching locks, whether listed or not'),
  locks: z.array(
    z.object({
      key: z.string(),
      shard: z.number(),
      holder: z.string().nullable().describe("the name of the holder's token, if known"),
      version: z.number().nullable(),
      heldSeconds: z.number(),
      isAgeExact: z.boolean().describe('if false, heldSeconds is a lower bound'),
      waiting: z.number(),
      waiters: z.array(z.string()).describe("up to ten names of the waiters' tokens"),
      isStuck: z.boolean(),
    }),
  ),
})
