// The JSON schemas of the API's bodies, for openapi.json. Request schemas are derived from the
// validators.

import * as z from 'zod'
import { ATOMIC_SCHEMA } from './kv-atomic.ts'
import { BATCH_SCHEMA } from './kv-batch.ts'
import { CHANGE_SCHEMAS } from './shardmaster-routes.ts'
import { FINISH_SCHEMA } from './upgrade-routes.ts'

/**
 * Called lazily, through getters: at startup the conversion would add a tenth to the start time.
 */
const input = (schema: z.ZodType) => {
  const { $schema: _, ...json } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })
  return json
}

const whole = { type: 'integer', minimum: 0 }
const wholes = { type: 'array', items: whole }
const text = { type: 'string' }
const texts = { type: 'array', items: text }
const orNull = { type: ['integer', 'null'], minimum: 0 }

/** An object schema whose properties are all required, except those in `optional`. */
function object(properties: Readonly<Record<string, object>>, optional: readonly string[] = []) {
  const required = Object.keys(properties).filter(name => !optional.includes(name))
  return { type: 'object', required, properties }
}

const MORE_OF_PROBLEMS = {
  outcomeScope: {
    type: 'string',
    enum: ['attempt'],
    description:
      'not_applied covers this attempt only, not earlier ones with the same Idempotency-Key',
  },
  outcomeDetail: { ...text, description: 'outcomeScope as a sentence' },
  outcome: {
    type: 'string',
    enum: ['not_applied', 'unknown'],
    description: 'present for mutating requests',
  },
  version: { ...whole, description: "the key's present version; 0: it is absent" },
  key: { ...text, description: 'in a transaction, the key whose condition failed' },
  latest: { ...whole, description: 'number of the latest configuration' },
  config: { ...whole, description: 'configuration in which another group serves the key' },
  gid: whole,
  servers: { ...texts, description: 'base URLs of its replicas' },
  leader: { ...orNull, description: 'replica id of the leader, where it is known' },
  shards: { ...wholes, description: 'the lost shards that a list covers' },
}

/** The fields of every error, followed by the optional ones. */
export const PROBLEM_SCHEMA = object(
  {
    type: { type: 'string', pattern: '^urn:shardglass:' },
    title: text,
    status: { type: 'integer' },
    detail: text,
    instance: text,
    ...MORE_OF_PROBLEMS,
  },
  Object.keys(MORE_OF_PROBLEMS),
)

const RESULT = {
  status: { type: 'integer' },
  ...MORE_OF_PROBLEMS,
  outcome: {
    type: 'string',
    enum: ['applied', 'not_applied', 'unknown'],
    description: 'present for writes',
  },
  version: { ...whole, description: "the key's version after the operation; 0: it is absent" },
  slot: whole,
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
    version: { ...whole, description: 'the new version; 0 after a delete' },
    sum: { type: 'integer', description: 'of an add' },
    existed: { type: 'boolean', description: 'of a delete' },
  },
  ['sum', 'existed'],
)

const DEFRAG = object(
  {
    state: { type: 'string', enum: ['running', 'done', 'failed'] },
    beforeBytes: whole,
    copiedBytes: whole,
    afterBytes: whole,
    error: text,
  },
  ['copiedBytes', 'afterBytes', 'error'],
)

const DISK = object({
  isFull: { type: 'boolean', description: 'only the reserve is left' },
  availableBytes: { ...whole, description: 'until the disk is full' },
  reserveBytes: whole,
  reclaimableBytes: { ...whole, description: 'free pages of the store' },
  defrag: { ...DEFRAG, type: ['object', 'null'], description: 'the latest since the start' },
  lostWrites: { ...texts, description: 'quarantined directories that may hold lost writes' },
})

const STATUS_MEMBERS = {
  kind: { type: 'string', enum: ['shardmaster', 'shardkv'] },
  cluster: text,
  version: text,
  commit: text,
  uptimeSeconds: { type: 'number' },
  storage: { type: 'string', enum: ['disk', 'memory'] },
  disk: DISK,
  isGroupFull: { type: 'boolean', description: 'on the leader: writes that add data get 507' },
  gid: whole,
  replica: whole,
  incarnation: text,
  role: { type: 'string', enum: ['forming', 'stranger', 'follower', 'candidate', 'leader'] },
  leader: orNull,
  leaderSilentMicros: { type: ['number', 'null'] },
  ballot: text,
  formation: { type: ['string', 'null'] },
  rules: object({
    current: { ...whole, description: 'cluster version at which the next slot is applied' },
    newest: { ...whole, description: 'latest cluster version that this release supports' },
  }),
  slots: object({ first: whole, decided: whole, applied: whole, durable: whole }),
  members: {
    type: 'array',
    items: object({
      replica: whole,
      incarnation: text,
      lagSlots: orNull,
      silentMicros: { type: ['number', 'null'] },
    }),
  },
  peers: {
    type: 'array',
    description: 'replicas to which this one has opened a connection',
    items: object({
      gid: whole,
      replica: whole,
      isConnected: { type: 'boolean' },
      queuedFrames: whole,
      incarnation: { type: ['string', 'null'] },
      queuedBytes: whole,
      roundTripMicros: { type: ['number', 'null'] },
      versions: {
        type: ['object', 'null'],
        description:
          'wire format in use (wire), and the wire formats (wires) and cluster versions (rules) ' +
          'that the peer supports',
      },
    }),
  },
  isReady: { type: 'boolean' },
  isDraining: { type: 'boolean' },
  log: object({ entries: whole, bytes: whole, inFlight: whole }),
  snapshot: {
    ...object({ from: whole, bytes: whole, total: whole }, ['total']),
    description: 'progress while it copies the state of another replica',
  },
  waiting: object({ commands: whole, reads: whole }),
  machine: {
    type: 'object',
    additionalProperties: true,
    description: 'specific to the kind of node',
  },
}
const STATUS = object(STATUS_MEMBERS, ['peers', 'snapshot', 'isDraining', 'disk', 'isGroupFull'])

/** The body of `/healthz` and `/readyz`, which every process serves. */
export const HEALTH_SCHEMA = object({ status: { type: 'string', enum: ['ok', 'ready'] } })

export const SHARDKV_SCHEMAS = {
  Keys: object({
    keys: {
      type: 'array',
      items: object({ key: text, version: whole, value: RESULT.value, ttl: RESULT.ttl }, [
        'value',
        'ttl',
      ]),
    },
    next: { type: ['string', 'null'], description: 'for after=; null: there are no more' },
  }),
  Count: object({
    count: whole,
    next: {
      type: ['string', 'null'],
      description: 'pass as after= to count the rest; null: complete',
    },
  }),
  get Atomic() {
    return input(ATOMIC_SCHEMA)
  },
  Applied: object(
    {
      outcome: { const: 'applied' },
      slot: whole,
      results: {
        type: 'array',
        items: OPERATION_RESULT,
        description: 'if requested; in the order of ops',
      },
    },
    ['results'],
  ),
  get Batch() {
    return input(BATCH_SCHEMA)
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
  Status: STATUS,
  SteppedDown: object({ ballot: text }),
} as const

const CONFIG = {
  type: 'object',
  required: ['num', 'shards', 'groups', 'partitioner', 'cause', 'at'],
  properties: {
    num: whole,
    shards: { ...wholes, description: 'shard to owning gid, 0 for none' },
    groups: { type: 'object', additionalProperties: texts, description: 'gid to base URLs' },
    partitioner: { type: 'string', enum: ['hash', 'first-byte'] },
    epoch: {
      ...whole,
      description: 'all new versions are higher; rises with each recovery and restore',
    },
    identity: {
      ...object({ id: text, bornAt: whole }),
      description: 'tells this cluster from others of the same name; from cluster version 4',
    },
    abandoned: {
      type: 'object',
      additionalProperties: whole,
      description: 'gid to the configuration that abandoned it',
    },
    pinned: { ...wholes, description: 'pinned shards, which joins and leaves do not move' },
    addresses: {
      type: 'object',
      additionalProperties: texts,
      description:
        "gid to base URLs, for groups whose membership or addresses changed ('': removed); 0: the shardmasters",
    },
    restore: {
      ...object({
        backup: text,
        since: whole,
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
    at: { ...whole, description: 'ms since 1970' },
  },
} as const

const PLAN_MEMBERS = {
  base: { ...whole, description: 'number of the configuration that it would change' },
  change: { type: 'object', additionalProperties: true },
  shards: { ...wholes, description: 'shard to owning gid afterwards' },
  moves: {
    type: 'array',
    items: object({ shard: whole, from: whole, to: whole, keys: orNull, bytes: orNull }),
  },
  groups: { type: 'array', items: object({ gid: whole, before: whole, after: whole }) },
  movesMin: whole,
  warnings: texts,
  forecast: {
    ...object({ seconds: whole, pauseMs: whole }),
    description: 'estimated duration and longest pause of a shard; omitted if unknown',
  },
  explanation: {
    type: 'array',
    items: { type: 'string' },
    description: 'for a balancing plan: why it makes these moves',
  },
  heavy: {
    type: 'array',
    items: object({ shard: whole, gid: whole }),
    description: "for a balancing plan: shards that alone exceed a group's share",
  },
  weights: {
    type: 'array',
    items: object({ gid: whole, before: whole, after: whole }),
    description: 'for a balancing plan: requests per second, or bytes',
  },
}
const PLAN = object(PLAN_MEMBERS, ['forecast', 'weights', 'explanation', 'heavy'])

const UPGRADE = object({
  rules: { ...whole, description: 'current cluster version' },
  newest: { ...whole, description: 'latest cluster version that this release supports' },
  groups: {
    type: 'array',
    description: 'group 0 is the shardmasters',
    items: object({
      gid: whole,
      rules: { ...orNull, description: 'null: the group has not reported it' },
      members: {
        type: 'array',
        items: object({
          replica: whole,
          knows: { ...orNull, description: 'null: it is unreachable, or runs the first release' },
          marked: {
            ...whole,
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
  startsInMs: { ...orNull, description: 'time until the automatic upgrade; null: not scheduled' },
})

export const SHARDMASTER_SCHEMAS = {
  get Join() {
    return input(CHANGE_SCHEMAS.join)
  },
  get Leave() {
    return input(CHANGE_SCHEMAS.leave)
  },
  get Move() {
    return input(CHANGE_SCHEMAS.move)
  },
  get Moves() {
    return input(CHANGE_SCHEMAS.moves)
  },
  get Address() {
    return input(CHANGE_SCHEMAS.address)
  },
  get Restore() {
    return input(CHANGE_SCHEMAS.restore)
  },
  get Reopen() {
    return input(CHANGE_SCHEMAS.reopen)
  },
  get Abandon() {
    return input(CHANGE_SCHEMAS.abandon)
  },
  get Cancel() {
    return input(CHANGE_SCHEMAS.cancel)
  },
  Handoffs: object({
    handoffs: {
      type: 'array',
      items: object({ from: whole, to: whole, shards: wholes, servers: texts }),
    },
  }),
  Config: CONFIG,
  Plan: PLAN,
  Upgrade: UPGRADE,
  get FinishUpgrade() {
    return input(FINISH_SCHEMA)
  },
  History: object({
    configs: { type: 'array', items: { $ref: '#/components/schemas/Config' } },
  }),
  Status: STATUS,
  SteppedDown: object({ ballot: text }),
} as const
