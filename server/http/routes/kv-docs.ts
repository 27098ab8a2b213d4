// The OpenAPI descriptions of the key routes.

import {
  ATOMIC_KEYS_MAX,
  BATCH_REQUEST_BYTES_MAX,
  BATCH_REQUEST_OPS_MAX,
  CLIENT_OUTSTANDING_MAX,
  DELETE_KEYS_MAX,
  LIST_KEYS_MAX,
  SNAPSHOT_BYTES_MAX,
  SNAPSHOT_KEYS_MAX,
} from '../../base/limits.ts'
import { OPERATION_NAMES, OPERATIONS } from '../../base/operations.ts'
import { COMPACT_BATCH_TYPE, COMPACT_BATCH_WITH_TTL } from '../../shardkv/wire/batch-form.ts'
import { header, jsonOf, jsonOfEither, type OperationDoc } from '../route.ts'
import { waitParameter } from '../watch/wait.ts'

const PACED = header(
  'Shardglass-Paced',
  '`delete` or `restore`: the request is part of such bulk work, and yields to other clients',
)

const ROUTING = [
  header('Shardglass-Direct', '1: do not forward; a 421 response names the right node', {
    type: 'string',
    enum: ['0', '1'],
  }),
  header(
    'Shardglass-Retried',
    'marks a retry: ms since the first attempt, and its error, as in `700; no-leader`',
  ),
  header('Shardglass-Retried-Count', 'how many operations a node has failed before; default: all', {
    type: 'integer',
  }),
  header('Shardglass-Timeout-Ms', 'deadline of the request in ms, up to 60000', {
    type: 'integer',
    default: 10_000,
  }),
  header(
    'Shardglass-Retry-Ms',
    'for clients that retry by themselves: after this many ms, a rejection such as no-leader ' +
      'ends the request. A slow attempt is still awaited. Default: retry until the deadline',
    { type: 'integer', minimum: 0 },
  ),
  header('traceparent', 'W3C trace context, returned in the response'),
]

const NUMBERING = [
  header(
    'Idempotency-Key',
    'a new UUID or other name for each request: a write retried with it is applied once. ' +
      'The form client/number is cheaper: numbers increase per client, and ' +
      `up to ${CLIENT_OUTSTANDING_MAX} may be outstanding`,
  ),
  header('Shardglass-Acked', 'the client will not retry any number up to this one', {
    type: 'integer',
    minimum: 0,
  }),
]

const CONDITIONS = [
  header(
    'If-Match',
    'versions in quotes ("0": absent), or * for any: 412 when the key has another',
  ),
  header('If-None-Match', '*: 412 when the key exists', { type: 'string', const: '*' }),
]

const STRING = { type: 'string' }
const TTL = {
  name: 'ttl',
  in: 'query',
  description:
    'time to live, up to ten years: seconds, or a duration such as 30min. Also accepted as the header Shardglass-TTL',
  schema: STRING,
}
const KEEP_TTL = {
  name: 'keepTtl',
  in: 'query',
  description: "keep the key's current expiry; excludes ttl",
  schema: { type: 'boolean' },
}
const BODY_LIMIT = `The body is limited to ${BATCH_REQUEST_BYTES_MAX / 2 ** 20} MiB.`
const RAW = { type: 'string', format: 'binary' }
const BYTES = { 'application/octet-stream': { schema: RAW } }
const ETAG = {
  ETag: { description: 'version of the key, in quotes', schema: { type: 'string' } },
  'Shardglass-Config': { schema: { type: 'integer' } },
  'Shardglass-Shard': { schema: { type: 'integer' } },
  'Shardglass-Group': { schema: { type: 'integer' } },
  'Shardglass-TTL': {
    description: 'on a read or an add: the remaining TTL in seconds, if the key expires',
    schema: { type: 'number' },
  },
  'Idempotent-Replayed': {
    description:
      'on a write: an earlier attempt with this Idempotency-Key ran it, and this is its result',
    schema: { type: 'string', const: 'true' },
  },
  'Shardglass-Slot': {
    description: 'position in the log of its group',
    schema: { type: 'integer' },
  },
}

const VALUE_BODY = {
  required: true,
  description:
    'the raw value, up to 1 MiB. It is stored byte for byte whatever the content type, so do not let a client JSON-encode it',
  // An empty schema, so that generated clients accept both bytes and text.
  content: { 'application/octet-stream': { schema: {}, example: 'hello' } },
}

export const GET_DOC: OperationDoc = {
  operationId: 'get',
  summary: 'Read a value (linearizable by default)',
  parameters: [
    {
      name: 'consistency',
      in: 'query',
      description:
        "stale: read a replica's local state; Shardglass-Stale-Ms is the time since it heard from a leader",
      schema: { type: 'string', enum: ['linearizable', 'stale'] },
    },
    header('If-None-Match', 'a version in quotes: 304 when the key still has it'),
    waitParameter('for a version other than that in If-None-Match ("0": absent)'),
    ...ROUTING,
  ],
  responses: {
    200: { description: 'the raw value', headers: ETAG, content: BYTES },
    304: { description: 'unchanged' },
    404: { description: 'no-such-key; with wait, its ETag is "0"' },
  },
}

export const LINES_TYPE = 'application/x-ndjson'

const SKIP_LOST = {
  name: 'skipLost',
  in: 'query',
  description: 'leave out shards whose data was lost; otherwise they cause 409 shard-lost',
  schema: { type: 'string', enum: ['true', 'false'] },
}

export const LIST_DOC: OperationDoc = {
  operationId: 'list',
  summary: 'List or count keys in byte order',
  description:
    'A key that exists throughout the listing appears exactly once, even while shards move. Pass next as ' +
    `after= for the following page; the last page has next: null. With Accept: ${LINES_TYPE} all keys are ` +
    'streamed, one per line, followed by {"next":null}. Without that line the list is incomplete.',
  parameters: [
    { name: 'prefix', in: 'query', description: 'only keys with this prefix', schema: STRING },
    { name: 'from', in: 'query', description: 'lower bound, inclusive', schema: STRING },
    { name: 'to', in: 'query', description: 'upper bound, exclusive', schema: STRING },
    {
      name: 'after',
      in: 'query',
      description: 'only what is listed after this key or folder',
      schema: STRING,
    },
    {
      name: 'reverse',
      in: 'query',
      description: 'list from the highest key down',
      schema: { type: 'string', enum: ['true', 'false'] },
    },
    {
      name: 'delimiter',
      in: 'query',
      description:
        'list keys that contain this text after the prefix as folders, such as a/ for a/1 and a/2',
      schema: STRING,
    },
    {
      name: 'shard',
      in: 'query',
      description: 'only keys of this shard; cheaper than merging all shards',
      schema: { type: 'integer', minimum: 0 },
    },
    {
      name: 'limit',
      in: 'query',
      description: `default 100, at most ${LIST_KEYS_MAX}; a snapshot returns all its keys by default`,
      schema: { type: 'integer', minimum: 1, maximum: SNAPSHOT_KEYS_MAX },
    },
    {
      name: 'consistency',
      in: 'query',
      description:
        'snapshot reads the whole range at one instant. A range of more than ' +
        `${SNAPSHOT_KEYS_MAX} keys or ${SNAPSHOT_BYTES_MAX >> 20} MiB causes 413 too-large`,
      schema: { type: 'string', enum: ['linearizable', 'snapshot'] },
    },
    {
      name: 'values',
      in: 'query',
      description:
        'include values: as text, or as { base64 } if they are not UTF-8 or, in a snapshot, full of control bytes',
      schema: { type: 'string', enum: ['true', 'false'] },
    },
    {
      name: 'count',
      in: 'query',
      description:
        'return { count, next } in place of keys. Unless next is null, pass it as after= to count the rest',
      schema: { type: 'string', enum: ['true', 'false'] },
    },
    SKIP_LOST,
    ...ROUTING,
    PACED,
  ],
  responses: {
    200: {
      description: 'a page, a count, or a stream of lines',
      content: { ...jsonOfEither('Keys', 'Count').content, [LINES_TYPE]: { schema: STRING } },
    },
    413: { description: 'too-large: the range exceeds a snapshot; use a backup' },
  },
}

export const PUT_DOC: OperationDoc = {
  operationId: 'put',
  summary: 'Write a value',
  description: 'A put without ttl or keepTtl removes the expiry.',
  parameters: [TTL, KEEP_TTL, ...CONDITIONS, ...NUMBERING, ...ROUTING],
  requestBody: VALUE_BODY,
  responses: {
    204: { description: 'written', headers: ETAG },
    412: { description: 'condition-failed' },
  },
}

export const DELETE_DOC: OperationDoc = {
  operationId: 'delete',
  summary: 'Delete a key',
  parameters: [...CONDITIONS, ...NUMBERING, ...ROUTING],
  responses: {
    204: { description: 'deleted' },
    404: { description: 'no-such-key' },
    412: { description: 'condition-failed' },
  },
}

export const DELETE_PREFIX_DOC: OperationDoc = {
  operationId: 'deletePrefix',
  summary: 'Delete the keys with a prefix',
  description:
    `One request deletes up to ${DELETE_KEYS_MAX} keys, for up to half of its timeout: repeat it with after= ` +
    'until next is null. It is not atomic. After an error, deleted says how many keys are known to be gone. ' +
    'A retry lists again, whatever its Idempotency-Key, and so also deletes keys that were written since.',
  parameters: [
    {
      name: 'prefix',
      in: 'query',
      required: true,
      schema: { ...STRING, minLength: 1 },
      example: 'example/',
    },
    { name: 'after', in: 'query', description: 'next of the previous response', schema: STRING },
    SKIP_LOST,
    ...ROUTING,
  ],
  responses: { 200: { description: 'deleted up to next', ...jsonOf('Deleted') } },
}

export const PUTHASH_DOC: OperationDoc = {
  operationId: 'puthash',
  summary: 'Write the hash of the previous value and the body; returns the previous value',
  description:
    'The new value is the decimal unsigned FNV-1a 32 of the bytes of previous + body. The expiry is removed.',
  parameters: [...CONDITIONS, ...NUMBERING, ...ROUTING],
  requestBody: VALUE_BODY,
  responses: {
    200: { description: 'the previous raw value, empty if absent', headers: ETAG, content: BYTES },
    412: { description: 'condition-failed' },
  },
}

export const TOUCH_DOC: OperationDoc = {
  operationId: 'touch',
  summary: 'Set the TTL of a key, counted from now',
  description: 'The value and the version do not change.',
  parameters: [{ ...TTL, required: true, example: '60' }, ...CONDITIONS, ...NUMBERING, ...ROUTING],
  responses: {
    204: { description: 'done', headers: ETAG },
    404: { description: 'no-such-key' },
    412: { description: 'condition-failed' },
  },
}

export const ADD_DOC: OperationDoc = {
  operationId: 'add',
  summary: 'Add to a counter; returns the sum',
  description:
    'An absent key counts as 0. An existing expiry is kept: ttl applies only if the key has none.',
  parameters: [TTL, ...CONDITIONS, ...NUMBERING, ...ROUTING],
  requestBody: {
    required: false,
    description: 'the amount, a decimal integer with an optional sign; default 1',
    content: { 'text/plain': { schema: STRING, example: '5' } },
  },
  responses: {
    200: { description: 'the new value, in digits', headers: ETAG, content: BYTES },
    409: { description: 'conflict: the value or the sum is not a safe integer' },
    412: { description: 'condition-failed' },
  },
}

export const ATOMIC_DOC: OperationDoc = {
  operationId: 'atomic',
  summary: `Run a transaction on up to ${ATOMIC_KEYS_MAX} keys, in any groups`,
  description:
    'If every check and condition holds (version 0: the key is absent), all ops are applied atomically; ' +
    'otherwise none is. A touch needs its key to exist. ' +
    'A retry with the same Idempotency-Key is applied once and gets the same response. ' +
    'A get returns its key as it was before the writes. Gets without writes ' +
    'are read at one instant without locks, and anew on a retry. ' +
    `results: true returns new versions and sums. ${BODY_LIMIT}`,
  parameters: [...NUMBERING, ...ROUTING],
  requestBody: {
    required: true,
    ...jsonOf('Atomic', {
      example: {
        checks: [{ key: 'absent', version: 0 }],
        ops: [
          { op: 'add', key: 'from', amount: -5 },
          { op: 'add', key: 'to', amount: 5 },
        ],
      },
    }),
  },
  responses: {
    200: { description: 'committed', ...jsonOf('Applied') },
    409: { description: 'conflict: the value or the sum of an add is not a safe integer' },
    412: { description: 'condition-failed: key has another version, and nothing was written' },
  },
}

const BATCH_CODES = OPERATION_NAMES.map(op => `${OPERATIONS[op].batchCode} ${op}`).join(', ')
const COMPACT_REQUEST =
  'Numbers are unsigned LEB128 varints; byte strings are prefixed with their length. The body is the number ' +
  `of operations, then for each: a kind byte (${BATCH_CODES}; plus 8 with ` +
  'an expected version, plus 16 with a TTL, plus 32 for a put that keeps the TTL), the key in UTF-8, the ' +
  'expected version if any (0: absent; put, delete and touch only), the value of put or puthash or the ' +
  'decimal amount of add, and the TTL in ms if any.'
const COMPACT_RESPONSE =
  'The number of results, then for each a kind byte and its fields. 0 (written): version, slot. 1 (value): ' +
  'version, slot, value. 2 (written, value omitted for size): version, slot. 3 (error): status, problem as ' +
  `JSON. 4 (only with Accept: ${COMPACT_BATCH_WITH_TTL}): version, slot, value, remaining TTL in ms.`

const EXAMPLE = [
  { op: 'put', key: 'greeting', value: 'hello' },
  { op: 'get', key: 'greeting' },
]

export const BATCH_DOC: OperationDoc = {
  operationId: 'batch',
  summary: `Up to ${BATCH_REQUEST_OPS_MAX} operations at once, each with its own outcome`,
  description:
    'Operations on one key keep their order; the others run concurrently. A batch is not a ' +
    'transaction. Operation i of Idempotency-Key c/N has the number N + i. A batch of reads needs ' +
    'the role reader, any other the role writer. Do not use numbers further than ' +
    `${CLIENT_OUTSTANDING_MAX} beyond N before the batch is answered, unless Shardglass-Acked is sent. ` +
    `The response has the format of the request: JSON or compact binary. ${BODY_LIMIT}`,
  parameters: [...NUMBERING, ...ROUTING, PACED],
  requestBody: {
    required: true,
    content: {
      ...jsonOf('Batch', { example: { ops: EXAMPLE } }).content,
      [COMPACT_BATCH_TYPE]: { schema: { description: COMPACT_REQUEST } },
    },
  },
  responses: {
    200: {
      description: 'results in the order of the operations',
      content: {
        ...jsonOf('BatchResults').content,
        [COMPACT_BATCH_TYPE]: { schema: { ...RAW, description: COMPACT_RESPONSE } },
      },
    },
  },
}
