// The named schemas of openapi.json. Those of requests are getters, because converting their
// validators at startup would add a tenth to the start time. Problems and the results for keys are
// described by hand: their writers and readers are on the hot path, and use no schema.

import { anyObject, described, object as objectSchema } from '../../base/schema.ts'
import { nodeStatus } from '../../base/status.ts'
import { counted } from '../../client/bulk/list.ts'
import { sizes } from '../../client/bulk/sizes.ts'
import { configFields, pendingHandoffs } from '../../shardmaster/config/schema.ts'
import { plan } from '../../shardmaster/operation.ts'
import { upgradeState } from '../../shardmaster/upgrade-view.ts'
import { jsonSchemaOf } from '../gate/json.ts'
import { ATOMIC_SCHEMA } from './atomic-body.ts'
import { BATCH_SCHEMA } from './kv-batch.ts'
import { CHANGE_SCHEMAS } from './shardmaster-routes.ts'
import { FINISH_SCHEMA } from './upgrade-routes.ts'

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
  Count: counted.json,
  Sizes: sizes.json,
  get Atomic() {
    return jsonSchemaOf(ATOMIC_SCHEMA)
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
    return jsonSchemaOf(BATCH_SCHEMA)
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

/** The members of a cause depend on its `op`, and may change between releases. */
const cause = described(anyObject, {
  description: 'empty for a token that is limited to a prefix',
  properties: { op: Object(configFields.cause.json.properties).op },
})

export const SHARDMASTER_SCHEMAS = {
  get Join() {
    return jsonSchemaOf(CHANGE_SCHEMAS.join)
  },
  get Leave() {
    return jsonSchemaOf(CHANGE_SCHEMAS.leave)
  },
  get Move() {
    return jsonSchemaOf(CHANGE_SCHEMAS.move)
  },
  get Moves() {
    return jsonSchemaOf(CHANGE_SCHEMAS.moves)
  },
  get Address() {
    return jsonSchemaOf(CHANGE_SCHEMAS.address)
  },
  get Restore() {
    return jsonSchemaOf(CHANGE_SCHEMAS.restore)
  },
  get Reopen() {
    return jsonSchemaOf(CHANGE_SCHEMAS.reopen)
  },
  get Abandon() {
    return jsonSchemaOf(CHANGE_SCHEMAS.abandon)
  },
  get Cancel() {
    return jsonSchemaOf(CHANGE_SCHEMAS.cancel)
  },
  Handoffs: objectSchema({ handoffs: pendingHandoffs }).json,
  Config: objectSchema({ ...configFields, cause }).json,
  Plan: plan.json,
  Upgrade: upgradeState.json,
  get FinishUpgrade() {
    return jsonSchemaOf(FINISH_SCHEMA)
  },
  History: object({
    configs: { type: 'array', items: { $ref: '#/components/schemas/Config' } },
  }),
  Status: nodeStatus.json,
  SteppedDown: object({ ballot: text }),
} as const
