// The OpenAPI descriptions of `/v1/watch` and `/v1/changes`.

import type { OperationDoc } from '../route.ts'
import { RESET_DETAILS } from '../watch/reset.ts'
import { PING_PARAMETER } from '../watch/ticks.ts'
import { waitParameter } from '../watch/wait.ts'

const STRING = { type: 'string' } as const

const SELECTION = [
  { name: 'prefix', in: 'query', description: 'watch the keys with this prefix', schema: STRING },
  { name: 'key', in: 'query', description: 'watch this key instead of a prefix', schema: STRING },
  {
    name: 'list',
    in: 'query',
    description: 'false: send only changes, never the existing keys',
    schema: { type: 'boolean', default: true },
  },
] as const
const AFTER = {
  name: 'after',
  in: 'query',
  description: 'the cursor to resume from',
  schema: STRING,
}
const CURSOR_BODY = { required: true, content: { 'text/plain': { schema: STRING } } }

const PARAMETERS = [
  ...SELECTION,
  {
    name: 'Last-Event-ID',
    in: 'header',
    description: 'the cursor to resume from; takes precedence over any other',
    schema: STRING,
  },
  PING_PARAMETER,
] as const

const RESPONSES = {
  200: { description: 'the event stream', content: { 'text/event-stream': { schema: STRING } } },
}

export const WATCH_DOC: OperationDoc = {
  operationId: 'watch-keys',
  summary: 'Stream the existing keys and then their changes, as server-sent events',
  description: [
    'The changes of each key arrive in order and exactly once. The id of an event is a cursor, with which the watch resumes at any node.',
    '',
    `- \`reset\` \`{ reason, detail }\`: discard what you know; the listing follows. Reasons: ${Object.keys(RESET_DETAILS).join(', ')}.`,
    '- `keys` `{ keys: [{ key, version, value }] }`: part of the listing.',
    '- `changes` `{ changes: [...] }`: each is `{ key, version, value }` or `{ key, version, deleted: true }`, with `expired: true` if its TTL ran out.',
    '- `current` `{}`: the watch has caught up.',
    '- `stalled` `{ detail }`: some watched keys are unavailable, until the next `current`.',
  ].join('\n'),
  parameters: [...PARAMETERS, AFTER],
  responses: RESPONSES,
}

export const RESUME_DOC: OperationDoc = {
  operationId: 'resume-watch',
  summary: 'Resume a watch whose cursor is too long for a URL or a header',
  description: 'The body is the cursor. The response is that of GET /v1/watch.',
  parameters: PARAMETERS,
  requestBody: CURSOR_BODY,
  responses: RESPONSES,
}

const BASE64 = { type: 'object', required: ['base64'], properties: { base64: STRING } }
const CHANGE = {
  type: 'object',
  required: ['key', 'version'],
  properties: {
    key: STRING,
    version: { type: 'integer' },
    value: { description: 'base64 if not UTF-8; absent if deleted', oneOf: [STRING, BASE64] },
    deleted: { type: 'boolean' },
    expired: { type: 'boolean', description: 'the key was deleted because its TTL ran out' },
  },
}
const PAGE = {
  type: 'object',
  required: ['reset', 'changes', 'cursor', 'current'],
  properties: {
    reset: { type: 'boolean', description: 'discard what you know: the existing keys follow' },
    reason: { ...STRING, description: `of a reset: ${Object.keys(RESET_DETAILS).join(', ')}` },
    changes: { type: 'array', items: CHANGE },
    cursor: { ...STRING, description: 'the `after` of the next request, at any node' },
    current: { type: 'boolean', description: 'false: more keys or changes are outstanding' },
  },
}
const PAGE_PARAMETERS = [...SELECTION, waitParameter('for a change')]

export const CHANGES_DOC: OperationDoc = {
  operationId: 'changes',
  summary: 'Read the changes since a cursor, or wait for the next one',
  description:
    'Without a cursor, the existing keys come first. The changes of each key arrive in order and exactly once, or else `reset` is true.',
  parameters: [...PAGE_PARAMETERS, AFTER],
  responses: {
    200: {
      description: 'the changes; none if the wait ran out',
      content: { 'application/json': { schema: PAGE } },
    },
  },
}

export const RESUME_CHANGES_DOC: OperationDoc = {
  ...CHANGES_DOC,
  operationId: 'resume-changes',
  summary: 'Read the changes since a cursor that is too long for a URL',
  description: 'The body is the cursor. The response is that of GET /v1/changes.',
  parameters: PAGE_PARAMETERS,
  requestBody: CURSOR_BODY,
}
