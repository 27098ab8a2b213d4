// The JSON bodies of the API, for openapi.json: requests from the very schemas that check them.

import * as z from 'zod'
import { ATOMIC_SCHEMA } from './kv-atomic.ts'
import { BATCH_SCHEMA } from './kv-batch.ts'
import { CHANGE_SCHEMAS } from './shardmaster-routes.ts'
import { FINISH_SCHEMA } from './upgrade-routes.ts'

/** Asked for when somebody reads openapi.json: it would take a tenth of a node's start. */
const input = (schema: z.ZodType) => {
  const { $schema: _, ...json } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' })
  return json
}

const whole = { type: 'integer', minimum: 0 }
const wholes = { type: 'array', items: whole }
const text = { type: 'string' }
const texts = { type: 'array', items: text }
const orNull = { type: ['integer', 'null'], minimum: 0 }

/** All members are always there, but for those named. */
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
    description: 'of what could change something',
  },
  version: { ...whole, description: "the key's present version; 0: it is absent" },
  key: { ...text, description: 'in a transaction, the key whose condition failed' },
  latest: { ...whole, description: 'number of the latest configuration' },
  config: { ...whole, description: 'configuration in which another group serves the key' },
  gid: whole,
  servers: { ...texts, description: 'base URLs of its replicas' },
  leader: { ...orNull, description: 'replica id of the leader, where it is known' },
}

/** Members of every error, then those that some have. */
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
    description: 'of writes',
  },
  version: { ...whole, description: 'of the key from now on; 0: it is absent' },
  slot: whole,
  value: {
    description:
      'the value of get, the sum of add, the previous value of puthash; base64 if not UTF-8',
    oneOf: [text, object({ base64: text })],
  },
  ttl: { type: 'number', description: 'remaining TTL in seconds, if the key expires' },
  isValueOmitted: { type: 'boolean', description: 'the values of this batch exceed one answer' },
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

const STATUS_MEMBERS = {
  kind: { type: 'string', enum: ['shardmaster', 'shardkv'] },
  cluster: text,
  version: text,
  uptimeSeconds: { type: 'number' },
  storage: { type: 'string', enum: ['disk', 'memory'] },
  gid: whole,
  replica: whole,
  incarnation: text,
  role: { type: 'string', enum: ['forming', 'stranger', 'follower', 'candidate', 'leader'] },
  leader: orNull,
  leaderSilentMicros: { type: ['number', 'null'] },
  ballot: text,
  formation: { type: ['string', 'null'] },
  rules: object({
    current: { ...whole, description: 'by which the next slot is applied' },
    newest: { ...whole, description: 'that this release knows' },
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
      queuedBytes: whole,
      roundTripMicros: { type: ['number', 'null'] },
      versions: {
        type: ['object', 'null'],
        description: 'of the messages: spoken (wire) and known there (wires); rules known there',
      },
    }),
  },
  isReady: { type: 'boolean' },
  log: object({ entries: whole, bytes: whole, inFlight: whole }),
  snapshot: {
    ...object({ from: whole, bytes: whole, total: whole }, ['total']),
    description: 'while it fetches the whole state of another replica: what has come, of how much',
  },
  waiting: object({ commands: whole, reads: whole }),
  machine: { type: 'object', additionalProperties: true, description: 'of this kind of node' },
}
const STATUS = object(STATUS_MEMBERS, ['peers', 'snapshot'])

/** Every process has it. */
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
        description: 'what the operation alone would have got, or the members of its problem',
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
    pinned: { ...wholes, description: 'shards that joins and leaves leave where they are' },
    addresses: {
      type: 'object',
      additionalProperties: texts,
      description:
        "gid to base URLs, where replicas have moved, come or gone ('': removed); 0: the shardmasters",
    },
    cause: {
      type: 'object',
      description: 'empty for a token that is limited to a prefix',
      properties: {
        op: { type: 'string', enum: ['init', 'join', 'leave', 'move', 'moves', 'address'] },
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
    description:
      'how long it will take, and the longest pause of a shard; missing where nobody knows',
  },
  weights: {
    type: 'array',
    items: object({ gid: whole, before: whole, after: whole }),
    description: 'of a plan that evens out: requests a second, or bytes',
  },
}
const PLAN = object(PLAN_MEMBERS, ['forecast', 'weights'])

const UPGRADE = object({
  rules: { ...whole, description: 'that the cluster goes by' },
  newest: { ...whole, description: 'that this release knows' },
  groups: {
    type: 'array',
    description: 'group 0 are the shardmasters',
    items: object({
      gid: whole,
      rules: { ...orNull, description: 'null: the group has not told' },
      members: {
        type: 'array',
        items: object({
          replica: whole,
          knows: { ...orNull, description: 'null: it is silent, or of the first release' },
          marked: {
            ...whole,
            description: 'no release starts on its data that does not know these',
          },
        }),
      },
    }),
  },
  waitsFor: { ...texts, description: 'replicas (GROUP/REPLICA) without the newest rules' },
  without: { ...texts, description: 'replicas that were given up' },
  isHeld: { type: 'boolean', description: 'the newest rules begin at your word alone' },
  startsInMs: { ...orNull, description: 'until they begin by themselves; null: not yet, or never' },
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
