// The OpenAPI descriptions of the shardmaster routes.

import { header, jsonOf, jsonOfEither, type OperationDoc } from '../route.ts'
import { PING_PARAMETER } from '../watch/ticks.ts'

const CONFIG_RESPONSE = {
  description: 'the configuration',
  headers: { ETag: { description: '"config-N"', schema: { type: 'string' } } },
  ...jsonOf('Config'),
}

const EXAMPLES: Readonly<Record<string, object>> = {
  join: { gid: 3, servers: ['http://127.0.0.1:4231'], reason: 'add capacity' },
  leave: { gid: 3 },
  restore: { step: 'abandon', backup: '0'.repeat(64), version: 0 },
  reopen: { shards: [3, 4], reason: 'no backup' },
  abandon: { gid: 3 },
  cancel: { gid: 1, reason: 'wrong group' },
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
      "Recorded in the configuration with the token's name and the reason. With dryRun=true " +
      'nothing is changed: the response is the plan, whose ETag is the If-Match to apply it ' +
      'with.',
    parameters: [
      { name: 'dryRun', in: 'query', schema: { type: 'string', enum: ['true', 'false'] } },
      header('If-Match', '"config-N": 412 unless it is the latest'),
      header(
        'Idempotency-Key',
        'a UUID, a quoted string, or client/number: a change retried with it is applied once',
      ),
    ],
    requestBody: { required: true, ...jsonOf(schema, { example: EXAMPLES[op] }) },
    responses: {
      200: {
        ...CONFIG_RESPONSE,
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
  join: changeDoc('join', 'Join', 'Add a group and assign it a share of the shards'),
  leave: changeDoc('leave', 'Leave', 'Remove a group and reassign its shards'),
  restore: changeDoc(
    'restore',
    'Restore',
    'Begin, finish or abandon a restore of the cluster; used by shardctl restore',
  ),
  move: changeDoc('move', 'Move', 'Move one shard to a group, without rebalancing'),
  moves: changeDoc(
    'moves',
    'Moves',
    'Move several shards at once. pin: true keeps joins and leaves from moving them, false unpins',
  ),
  address: changeDoc(
    'address',
    'Address',
    "Set the addresses of a group's replicas, in order of id; '' removes a replica, and " +
      'extra entries add replicas. Group 0 is the shardmasters',
  ),
  reopen: changeDoc(
    'reopen',
    'Reopen',
    'Let lost shards begin empty. Shards that are not lost keep their keys',
  ),
  abandon: changeDoc(
    'abandon',
    'Abandon',
    'Stop waiting for a group that has left and is gone for good. Shards that only it had become lost',
  ),
  cancel: changeDoc(
    'cancel',
    'Cancel',
    'Cancel the moves that are not handed over yet: all, or those to group gid, or of some shards. ' +
      'Each source then adds a configuration with the cause cancelled. force includes frozen ' +
      'shards, and needs the destination to be stopped for good',
  ),
} as const

export const HANDOFFS_DOC: OperationDoc = {
  operationId: 'handoffs',
  summary: 'Shards that are not at their owner yet, with the group that holds them and its servers',
  description: 'As the groups last reported them, which they do every second.',
  responses: { 200: { description: 'the unfinished moves', ...jsonOf('Handoffs') } },
}

export const BALANCE_DOC: OperationDoc = {
  operationId: 'balance',
  summary: 'Plan moves that balance the groups',
  description:
    'Nothing is changed. Its change is the body for POST /v1/config/moves, its ETag the If-Match.',
  parameters: [
    {
      name: 'by',
      in: 'query',
      description: 'requests per second, or bytes stored',
      schema: { type: 'string', enum: ['load', 'bytes'], default: 'load' },
    },
    {
      name: 'pin',
      in: 'query',
      description: 'the change also pins the moved and the heavy shards',
      schema: { type: 'boolean', default: false },
    },
  ],
  responses: {
    200: { description: 'the plan', ...jsonOf('Plan') },
    409: { description: 'conflict: there is nothing to balance' },
  },
}

export const CONFIG_DOC: OperationDoc = {
  operationId: 'latest-config',
  summary: 'The latest configuration (linearizable)',
  responses: {
    200: CONFIG_RESPONSE,
    304: { description: 'not modified: If-None-Match names the latest' },
  },
}

export const QUERY_DOC: OperationDoc = {
  operationId: 'config',
  summary: 'One configuration by number; -1, or a number too large, is the latest',
  responses: { 200: CONFIG_RESPONSE, 304: { description: 'it matches If-None-Match' } },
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
    PING_PARAMETER,
  ],
  responses: {
    200: {
      description: 'events',
      content: { 'text/event-stream': { schema: { type: 'string' } } },
    },
  },
}
