// What openapi.json says about the routes of a shardmaster.

import { header, jsonOf, jsonOfEither, type OperationDoc } from '../route.ts'

const CONFIG_ANSWER = {
  description: 'the configuration',
  headers: { ETag: { description: '"config-N"', schema: { type: 'string' } } },
  ...jsonOf('Config'),
}

const EXAMPLES: Readonly<Record<string, object>> = {
  join: { gid: 3, servers: ['http://127.0.0.1:4231'], reason: 'more room' },
  leave: { gid: 3 },
  move: { shard: 0, gid: 1 },
  moves: {
    moves: [
      { shard: 3, gid: 1 },
      { shard: 4, gid: 2 },
    ],
    pin: true,
  },
  address: { gid: 3, servers: ['http://127.0.0.1:4241'], reason: 'another machine' },
}

function changeDoc(op: string, schema: string, summary: string): OperationDoc {
  return {
    operationId: op,
    summary,
    description:
      'Kept in the configuration with the name of the token and the reason. With dryRun=true ' +
      'nothing is changed: the answer is the plan, whose ETag is the If-Match to apply it with.',
    parameters: [
      { name: 'dryRun', in: 'query', schema: { type: 'string', enum: ['true', 'false'] } },
      header('If-Match', '"config-N": 412 unless it is the latest'),
      header(
        'Idempotency-Key',
        'a UUID, a string in quotes, or client/number: repeated with it, a change is made once',
      ),
    ],
    requestBody: { required: true, ...jsonOf(schema, { example: EXAMPLES[op] }) },
    responses: {
      200: {
        ...CONFIG_ANSWER,
        ...jsonOfEither('Config', 'Plan'),
        description: 'the new configuration; with dryRun=true a Plan',
      },
      404: { description: 'the group is not known' },
      409: { description: 'conflict: the change contradicts the configuration' },
      412: { description: 'condition-failed: there is a newer configuration' },
    },
  }
}

export const CHANGE_DOC = {
  join: changeDoc('join', 'Join', 'A new group takes its share of the shards'),
  leave: changeDoc('leave', 'Leave', 'A group gives its shards to the others'),
  move: changeDoc('move', 'Move', 'One shard goes to a group; nothing else is rebalanced'),
  moves: changeDoc(
    'moves',
    'Moves',
    'Several shards go to their groups at once. pin: later joins and leaves leave them there (false: no more)',
  ),
  address: changeDoc(
    'address',
    'Address',
    "The replicas of a group are at these addresses from now on, in the order of their ids; '' removes one, and more at the end are new ones. 0: the shardmasters",
  ),
} as const

export const BALANCE_DOC: OperationDoc = {
  operationId: 'balance',
  summary: 'A plan of moves that even out what the groups bear',
  description:
    'Nothing is changed. Its change is the body for POST /v1/config/moves, its ETag the If-Match.',
  parameters: [
    {
      name: 'by',
      in: 'query',
      description: 'requests a second, or bytes held',
      schema: { type: 'string', enum: ['load', 'bytes'], default: 'load' },
    },
  ],
  responses: {
    200: { description: 'the plan', ...jsonOf('Plan') },
    409: { description: 'conflict: there is nothing to even out' },
  },
}

export const CONFIG_DOC: OperationDoc = {
  operationId: 'latest-config',
  summary: 'The latest configuration (linearizable)',
  responses: { 200: CONFIG_ANSWER, 304: { description: 'still the one of If-None-Match' } },
}

export const QUERY_DOC: OperationDoc = {
  operationId: 'config',
  summary: 'One configuration by number; -1, or a number too large, is the latest',
  responses: { 200: CONFIG_ANSWER, 304: { description: 'it matches If-None-Match' } },
}

export const HISTORY_DOC: OperationDoc = {
  operationId: 'config-history',
  summary: 'The newest configurations, newest first',
  parameters: [
    {
      name: 'limit',
      in: 'query',
      schema: { type: 'integer', minimum: 1, maximum: 1000, default: 20 },
    },
  ],
  responses: { 200: { description: 'configs', ...jsonOf('History') } },
}

export const WATCH_DOC: OperationDoc = {
  operationId: 'watch-config',
  summary: 'Every configuration after a given one, as server-sent events',
  description:
    'Events named config, whose ids are the numbers: nothing is left out or repeated. Begins with ' +
    'the latest when neither after nor Last-Event-ID is given. A comment every 15 s when idle.',
  parameters: [
    { name: 'after', in: 'query', schema: { type: 'integer', minimum: 0 } },
    { name: 'Last-Event-ID', in: 'header', schema: { type: 'integer', minimum: 0 } },
  ],
  responses: {
    200: {
      description: 'events',
      content: { 'text/event-stream': { schema: { type: 'string' } } },
    },
  },
}
