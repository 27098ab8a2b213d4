// The JSON schemas of the API's bodies, for openapi.json. Request schemas are derived from the
// validators.

import * as z from 'zod'
import { nodeStatus } from '../../base/status.ts'
import { ATOMIC_SCHEMA } from './atomic-body.ts'
import { BATCH_SCHEMA } from './kv-batch.ts'
import { CHANGE_SCHEMAS } from './shardmaster-routes.ts'
import { FINISH_SCHEMA } from './upgrade-routes.ts'

/**
 * Converts a request's validator to a JSON schema. It is called lazily, through getters, because
 * converting at startup would add a tenth to the start time.
 */
const requestSchema = (schema: z.ZodType) => {
  const { $schema: _, ...json } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })
  return json
}

const natural = { type: 'integer', minimum: 0 }
const naturals = { type: 'array', items: natural }
const text = { type: 'string' }
const texts = { type: 'array', items: text }
const naturalOrNull = { type: ['integer', 'null'], minimum: 0 }

/** An object schema whose properties are all required, except those in `optional`. */
function object(properties: Readonly<Record<string, object>>, optional: readonly string[] = []) {
  const required = Object.keys(properties).filter(name => !optional.includes(name))
  return { type: 'object', required, properties }
}

const SIZE = { keys: natural, bytes: natural, isEstimate: { type: 'boolean' } }

const OPTIONAL_PROBLEM_FIELDS = {
  outcomeScope: {
    type: 'string',
    enum: ['attempt'],
    description:
      'not_applied covers this attempt only, not earlier ones with the same Idempotency-Key',
  },
  retryAfterMs: {
    type: 'integer',
    description: 'with overloaded, if the deadline could not be met: a finer Retry-After',
  },
  outcomeDetail: { ...text, description: 'outcomeScope as a sentence' },
  outcome: {
    type: 'string',
    enum: ['not_applied', 'unknown'],
    description: 'present for mutating requests',
  },
  version: { ...natural, description: "the key's present version; 0: it is absent" },
  key: { ...text, description: 'in a transaction, the key whose condition or only add failed' },
  deleted: { ...natural, description: 'in a delete by prefix, the keys known to be gone' },
  latest: { ...natural, description: 'number of the latest configuration' },
  config: { ...natural, description: 'configuration in which another group serves the key' },
  gid: natural,
  servers: { ...texts, description: 'base URLs of its replicas' },
  leader: { ...naturalOrNull, description: 'replica id of the leader, where it is known' },
  shards: { ...naturals, description: 'the lost shards that a list covers' },
}

/** The fields of every error, followed by the optional ones. */
export const PROBLEM_SCHEMA = object(
  {
    type: { type: 'string', pattern: '^urn:shardglass:' },
    title: text,
    status: { type: 'integer' },
    detail: text,
    instance: text,
    ...OPTIONAL_PROBLEM_FIELDS,
  },
  Object.keys(OPTIONAL_PROBLEM_FIELDS),
)

const RESULT = {
  status: { type: 'integer' },
  ...OPTIONAL_PROBLEM_FIELDS,
  outcome: {
    type: 'string',
    enum: ['applied', 'not_applied', 'unknown'],
    description: 'present for writes',
  },
  version: { ...natural, description: "the key's version after the operation; 0: it is absent" },
  slot: natural,
  value: {
    description:
      'the value of get, the sum of add, the previous value of puthash; base64 if not UTF-8',
    oneOf: [text, object({ base64: text })],
  },
  ttl: { type: 'number', description: 'remaining TTL in seconds, if the key expires' },
  isValueOmitted: {
    type: 'boolean',
    description: 'the values of this batch exceed the response size limit',
  },
  type: text,
  title: text,
  detail: text,
}

const OPERATION_RESULT = object(
  {
    key: text,
    version: { ...natural, description: 'the version written or read; 0: deleted or absent' },
    value: {
      description:
        'of a get: base64 if not UTF-8 or full of control bytes, null if the key is absent',
      oneOf: [text, object({ base64: text }), { type: 'null' }],
    },
    sum: { type: 'integer', description: 'of an add' },
    ttl: RESULT.ttl,
    existed: { type: 'boolean', description: 'of a delete' },
  },
  ['value', 'sum', 'ttl', 'existed'],
)

/** The body of `/healthz` and `/readyz`, which every process serves. */
export const HEALTH_SCHEMA = object({ status: { type: 'string', enum: ['ok', 'ready'] } })

export const SHARDKV_SCHEMAS = {
  Keys: object({
    keys: {
      type: 'array',
      items: object(
        {
          key: text,
          version: natural,
          value: RESULT.value,
          ttl: RESULT.ttl,
          isFolder: { const: true, description: 'a folder, whose version is 0' },
        },
        ['isFolder', 'value', 'ttl'],
      ),
    },
    next: { type: ['string', 'null'], description: 'for after=; null: there are no more' },
  }),
  Deleted: object({
    deleted: natural,
    next: {
      type: ['string', 'null'],
      description: 'pass as after= to delete the rest; null: complete',
    },
  }),
  Count: object({
    count: natural,
    next: {
      type: ['string', 'null'],
      description: 'pass as after= to count the rest; null: complete',
    },
  }),
  Sizes: object({
    prefix: text,
    delimiter: text,
    isEstimate: { type: 'boolean', description: 'of any figure, or of the choice of folders' },
    total: object(SIZE),
    folders: { type: 'array', items: object({ prefix: text, ...SIZE }) },
    others: { ...object(SIZE), description: 'the folders beyond the limit' },
    direct: { ...object(SIZE), description: 'the keys in no folder' },
    unavailableGroups: { ...naturals, description: 'their shards are estimated from the others' },
    lostShards: { ...naturals, description: 'they count as empty' },
  }),
  get Atomic() {
    return requestSchema(ATOMIC_SCHEMA)
  },
  Applied: object(
    {
      outcome: { const: 'applied' },
      slot: natural,
      results: {
        type: 'array',
        items: OPERATION_RESULT,
        description: 'if requested, or if there is a get; in the order of ops',
      },
    },
    ['results'],
  ),
  get Batch() {
    return requestSchema(BATCH_SCHEMA)
  },
  BatchResults: object({
    results: {
      type: 'array',
      items: {
        ...object(
          RESULT,
          Object.keys(RESULT).filter(name => name !== 'status'),
        ),
        description: 'the result of the operation, or the fields of its problem',
      },
    },
  }),
  Status: nodeStatus.json,
  SteppedDown: object({ ballot: text }),
} as const

const CONFIG = {
  type: 'object',
  required: ['num', 'shards', 'groups', 'partitioner', 'cause', 'at'],
  properties: {
    num: natural,
    shards: { ...naturals, description: 'shard to owning gid, 0 for none' },
    groups: { type: 'object', additionalProperties: texts, description: 'gid to base URLs' },
    partitioner: { type: 'string', enum: ['hash', 'first-byte'] },
    epoch: {
      ...natural,
      description: 'all new versions are higher; rises with each recovery and restore',
    },
    identity: {
      ...object({ id: text, bornAt: natural }),
      description: 'tells this cluster from others of the same name; from cluster version 4',
    },
    abandoned: {
      type: 'object',
      additionalProperties: natural,
      description: 'gid to the configuration that abandoned it',
    },
    pinned: { ...naturals, description: 'pinned shards, which joins and leaves do not move' },
    addresses: {
      type: 'object',
      additionalProperties: texts,
      description:
        "gid to base URLs, for groups whose membership or addresses changed ('': removed); 0: the shardmasters",
    },
    seats: {
      type: 'object',
      additionalProperties: texts,
      description: "gid to machine ids by replica id, for groups under agents ('': none)",
    },
    restore: {
      ...object({
        backup: text,
        since: natural,
        phase: { type: 'string', enum: ['loading', 'finished', 'abandoned'] },
      }),
      description: 'the latest restore of the cluster; clients are refused while it is loading',
    },
    cause: {
      type: 'object',
      description: 'empty for a token that is limited to a prefix',
      properties: {
        op: {
          type: 'string',
          enum: [
            'init',
            'join',
            'leave',
            'move',
            'moves',
            'address',
            'cancel',
            'cancelled',
            'rebuild',
            'recover',
            'reopen',
            'abandon',
            'restore',
          ],
        },
      },
      additionalProperties: true,
    },
    at: { ...natural, description: 'ms since 1970' },
  },
} as const

const PLAN_MEMBERS = {
  base: { ...natural, description: 'number of the configuration that it would change' },
  change: { type: 'object', additionalProperties: true },
  shards: { ...naturals, description: 'shard to owning gid afterwards' },
  moves: {
    type: 'array',
    items: object({
      shard: natural,
      from: natural,
      to: natural,
      keys: naturalOrNull,
      bytes: naturalOrNull,
    }),
  },
  groups: { type: 'array', items: object({ gid: natural, before: natural, after: natural }) },
  movesMin: natural,
  warnings: texts,
  forecast: {
    ...object({ seconds: natural, pauseMs: natural }),
    description: 'estimated duration and longest pause of a shard; omitted if unknown',
  },
  explanation: {
    type: 'array',
    items: { type: 'string' },
    description: 'for a balancing plan: why it makes these moves',
  },
  heavy: {
    type: 'array',
    items: object({ shard: natural, gid: natural }),
    description: "for a balancing plan: shards that alone exceed a group's share",
  },
  weights: {
    type: 'array',
    items: object({ gid: natural, before: natural, after: natural }),
    description: 'for a balancing plan: requests per second, or bytes',
  },
}
const PLAN = object(PLAN_MEMBERS, ['forecast', 'weights', 'explanation', 'heavy'])

const UPGRADE = object({
  rules: { ...natural, description: 'current cluster version' },
  newest: { ...natural, description: 'latest cluster version that this release supports' },
  groups: {
    type: 'array',
    description: 'group 0 is the shardmasters',
    items: object({
      gid: natural,
      rules: { ...naturalOrNull, description: 'null: the group has not reported it' },
      members: {
        type: 'array',
        items: object({
          replica: natural,
          knows: {
            ...naturalOrNull,
            description: 'null: it is unreachable, or runs the first release',
          },
          marked: {
            ...natural,
            description: 'cluster version that a release must support to open its data',
          },
        }),
      },
    }),
  },
  waitsFor: {
    ...texts,
    description: 'replicas (GROUP/REPLICA) not known to support the latest cluster version',
  },
  without: { ...texts, description: 'replicas declared lost' },
  isHeld: { type: 'boolean', description: 'the upgrade starts only on request' },
  startsInMs: {
    ...naturalOrNull,
    description: 'time until the automatic upgrade; null: not scheduled',
  },
})

export const SHARDMASTER_SCHEMAS = {
  get Join() {
    return requestSchema(CHANGE_SCHEMAS.join)
  },
  get Leave() {
    return requestSchema(CHANGE_SCHEMAS.leave)
  },
  get Move() {
    return requestSchema(CHANGE_SCHEMAS.move)
  },
  get Moves() {
    return requestSchema(CHANGE_SCHEMAS.moves)
  },
  get Address() {
    return requestSchema(CHANGE_SCHEMAS.address)
  },
  get Restore() {
    return requestSchema(CHANGE_SCHEMAS.restore)
  },
  get Reopen() {
    return requestSchema(CHANGE_SCHEMAS.reopen)
  },
  get Abandon() {
    return requestSchema(CHANGE_SCHEMAS.abandon)
  },
  get Cancel() {
    return requestSchema(CHANGE_SCHEMAS.cancel)
  },
  Handoffs: object({
    handoffs: {
      type: 'array',
      items: object({ from: natural, to: natural, shards: naturals, servers: texts }),
    },
  }),
  Config: CONFIG,
  Plan: PLAN,
  Upgrade: UPGRADE,
  get FinishUpgrade() {
    return requestSchema(FINISH_SCHEMA)
  },
  History: object({
    configs: { type: 'array', items: { $ref: '#/components/schemas/Config' } },
  }),
  Status: nodeStatus.json,
  SteppedDown: object({ ballot: text }),
} as const
