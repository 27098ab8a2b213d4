// What openapi.json says about the key routes.

import {
  ATOMIC_KEYS_MAX,
  BATCH_REQUEST_OPS_MAX,
  CLIENT_OUTSTANDING_MAX,
  LIST_KEYS_MAX,
} from '../../base/limits.ts'
import { COMPACT_BATCH_TYPE } from '../../shardkv/batch-form.ts'
import { header, jsonOf, type OperationDoc } from '../route.ts'

const ROUTING = [
  header('Shardglass-Direct', '1: answer here or refuse with 421 and where to go', {
    type: 'string',
    enum: ['0', '1'],
  }),
  header('Shardglass-Timeout-Ms', 'deadline of the request in ms, up to 60000', {
    type: 'integer',
    default: 10_000,
  }),
  header('traceparent', 'W3C trace context, given back in the answer'),
]

const NUMBERING = [
  header(
    'Idempotency-Key',
    'a UUID, or a string in quotes, drawn for each request: repeated with it, a write happens once. ' +
      'Or client/number, which costs less: numbers grow per client; ' +
      `up to ${CLIENT_OUTSTANDING_MAX} may be outstanding`,
  ),
  header('Shardglass-Acked', 'all numbers of this client up to this one are answered for good', {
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
    'the key is deleted after so long: seconds, or a duration such as 30min or 7 days; the header Shardglass-TTL says the same',
  schema: STRING,
}
const RAW = { type: 'string', format: 'binary' }
const BYTES = { 'application/octet-stream': { schema: RAW } }
const ETAG = {
  ETag: { description: 'version of the key, in quotes', schema: { type: 'string' } },
  'Shardglass-Config': { schema: { type: 'integer' } },
  'Shardglass-Shard': { schema: { type: 'integer' } },
  'Shardglass-Group': { schema: { type: 'integer' } },
  'Shardglass-TTL': {
    description: 'of a read: seconds until the key is deleted, if it is to be',
    schema: { type: 'number' },
  },
  'Shardglass-Slot': {
    description: 'position in the log of its group',
    schema: { type: 'integer' },
  },
}

const VALUE_BODY = {
  required: true,
  description: 'the raw value, up to 1 MiB, whatever its content type',
  // Any type of value: generated clients take bytes and texts alike.
  content: { 'application/octet-stream': { schema: {}, example: 'hello' } },
}

export const GET_DOC: OperationDoc = {
  operationId: 'get',
  summary: 'Read a value (linearizable, unless asked otherwise)',
  parameters: [
    {
      name: 'consistency',
      in: 'query',
      description: "stale: from this replica's own state; Shardglass-Stale-Ms tells how old",
      schema: { type: 'string', enum: ['linearizable', 'stale'] },
    },
    header('If-None-Match', 'a version in quotes: 304 when the key still has it'),
    ...ROUTING,
  ],
  responses: {
    200: { description: 'the raw value', headers: ETAG, content: BYTES },
    304: { description: 'unchanged' },
    404: { description: 'no-such-key' },
  },
}

export const LINES_TYPE = 'application/x-ndjson'

export const LIST_DOC: OperationDoc = {
  operationId: 'list',
  summary: 'Keys in the order of their bytes, a page at a time',
  description:
    'A key that is there all the time comes exactly once, also while shards move. The next page is asked ' +
    `for with after=, the last one has next: null. With Accept: ${LINES_TYPE} all keys come, a line each, and ` +
    'then the line {"next":null}: without that the list is not whole.',
  parameters: [
    { name: 'prefix', in: 'query', description: 'only keys that begin so', schema: STRING },
    { name: 'from', in: 'query', description: 'only keys from this one on', schema: STRING },
    { name: 'to', in: 'query', description: 'only keys before this one', schema: STRING },
    { name: 'after', in: 'query', description: 'only keys behind this one', schema: STRING },
    {
      name: 'shard',
      in: 'query',
      description: 'only keys of this shard: where their order does not matter, that costs less',
      schema: { type: 'integer', minimum: 0 },
    },
    {
      name: 'limit',
      in: 'query',
      schema: { type: 'integer', minimum: 1, maximum: LIST_KEYS_MAX, default: 100 },
    },
    {
      name: 'values',
      in: 'query',
      description: 'with their values: as text, or { base64 } where they are none',
      schema: { type: 'string', enum: ['true', 'false'] },
    },
    {
      name: 'count',
      in: 'query',
      description:
        'only how many, as { count, next }: next is null once all are counted, and else the after= of the rest',
      schema: { type: 'string', enum: ['true', 'false'] },
    },
    ...ROUTING,
  ],
  responses: {
    200: {
      description: 'a page, or lines',
      content: { ...jsonOf('Keys').content, [LINES_TYPE]: { schema: STRING } },
    },
  },
}

export const PUT_DOC: OperationDoc = {
  operationId: 'put',
  summary: 'Write a value, for good or for a time',
  parameters: [TTL, ...CONDITIONS, ...NUMBERING, ...ROUTING],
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

export const PUTHASH_DOC: OperationDoc = {
  operationId: 'puthash',
  summary: 'Write the hash of the previous value and the body; answers the previous value',
  description: 'The new value is the decimal unsigned FNV-1a 32 of the bytes of previous + body.',
  parameters: [...CONDITIONS, ...NUMBERING, ...ROUTING],
  requestBody: VALUE_BODY,
  responses: {
    200: { description: 'the previous raw value, empty if absent', headers: ETAG, content: BYTES },
    412: { description: 'condition-failed' },
  },
}

export const TOUCH_DOC: OperationDoc = {
  operationId: 'touch',
  summary: 'Let a key live for so long from now',
  description: 'Its value and its version stay as they are.',
  parameters: [{ ...TTL, required: true, example: '60' }, ...CONDITIONS, ...NUMBERING, ...ROUTING],
  responses: {
    204: { description: 'done', headers: ETAG },
    404: { description: 'no-such-key' },
    412: { description: 'condition-failed' },
  },
}

export const ADD_DOC: OperationDoc = {
  operationId: 'add',
  summary: 'Add to a whole number; answers the new one',
  description: 'An absent key counts as 0. How long the key lives stays as it is.',
  parameters: [...CONDITIONS, ...NUMBERING, ...ROUTING],
  requestBody: {
    required: false,
    description: 'what is added, in digits, perhaps with a sign; default 1',
    content: { 'text/plain': { schema: STRING, example: '5' } },
  },
  responses: {
    200: { description: 'the new value, in digits', headers: ETAG, content: BYTES },
    409: { description: 'conflict: the value is no whole number' },
    412: { description: 'condition-failed' },
  },
}

export const ATOMIC_DOC: OperationDoc = {
  operationId: 'atomic',
  summary: `Change up to ${ATOMIC_KEYS_MAX} keys of any groups at once, or nothing`,
  description:
    'If each of checks has the version named (0: it is absent), all ops happen, and nobody sees some of them ' +
    'without the others. A put may have a ttl, any of them a version. Repeated with its Idempotency-Key, it ' +
    'happens once.',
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
    200: { description: 'all of it happened', ...jsonOf('Applied') },
    409: { description: 'conflict: a value that is to be added to is no whole number' },
    412: { description: 'condition-failed: key has another version, and nothing happened' },
  },
}

const COMPACT_REQUEST =
  'Numbers are in bytes of seven bits, low bits first, each but the last with 128 added; bytes have ' +
  'their length before them. The number of operations, then each: one byte for its kind (0 get, 1 put, ' +
  '2 puthash, 3 delete, 4 touch, 5 add; 8 more where a version is expected, 16 more where it says how long ' +
  'the key lives), the key in UTF-8, the version if one is expected (0: the key must be absent), of put and ' +
  'puthash the value, of add the number in digits, and last the life in ms.'
const COMPACT_ANSWER =
  'The number of results, then each: one byte for its kind, and for 0 (written) version and slot, for ' +
  '1 (value) version, slot and value, for 2 (written, but no room for the previous value) version and ' +
  'slot, for 3 (problem) the status and the problem as JSON.'

const EXAMPLE = [
  { op: 'put', key: 'greeting', value: 'hello' },
  { op: 'get', key: 'greeting' },
]

export const BATCH_DOC: OperationDoc = {
  operationId: 'batch',
  summary: `Up to ${BATCH_REQUEST_OPS_MAX} operations at once, each with its own outcome`,
  description:
    'Operations on one key keep their order; the others run at the same time and are not one ' +
    'transaction. Operation i of Idempotency-Key c/N has the number N + i. A batch of reads needs ' +
    'the role reader, any other the role writer. Do not use numbers further than ' +
    `${CLIENT_OUTSTANDING_MAX} beyond N before the batch is answered, unless Shardglass-Acked is sent. ` +
    'The answer has the form of the request: JSON, or compact for programs that send many.',
  parameters: [...NUMBERING, ...ROUTING],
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
        [COMPACT_BATCH_TYPE]: { schema: { ...RAW, description: COMPACT_ANSWER } },
      },
    },
  },
}
