// The OpenAPI description of `/v1/watch`.

import type { OperationDoc } from '../route.ts'
import { RESET_DETAILS } from '../watch/reset.ts'
import { PING_PARAMETER } from '../watch/ticks.ts'

const STRING = { type: 'string' } as const

const PARAMETERS = [
  { name: 'prefix', in: 'query', description: 'watch the keys with this prefix', schema: STRING },
  { name: 'key', in: 'query', description: 'watch this key instead of a prefix', schema: STRING },
  {
    name: 'list',
    in: 'query',
    description: 'false: send only changes, never the existing keys',
    schema: { type: 'boolean', default: true },
  },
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
  parameters: [
    ...PARAMETERS,
    { name: 'after', in: 'query', description: 'the cursor to resume from', schema: STRING },
  ],
  responses: RESPONSES,
}

export const RESUME_DOC: OperationDoc = {
  operationId: 'resume-watch',
  summary: 'Resume a watch whose cursor is too long for a URL or a header',
  description: 'The body is the cursor. The response is that of GET /v1/watch.',
  parameters: PARAMETERS,
  requestBody: { required: true, content: { 'text/plain': { schema: STRING } } },
  responses: RESPONSES,
}
