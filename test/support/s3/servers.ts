// How S3 servers differ from AWS, as faults for the front. They follow the servers' documentation
// and bug reports, and are no proof of how a real one behaves.

import { type Call, type Fault, refusal } from './front.ts'

const CONDITIONS = ['if-match', 'if-none-match']

const isConditional = ({ headers }: Call): boolean => CONDITIONS.some(name => name in headers)

function withoutConditions(call: Call): Call {
  const headers = Object.entries(call.headers).filter(([name]) => !CONDITIONS.includes(name))
  return { ...call, headers: Object.fromEntries(headers) }
}

/** Like Google Cloud Storage: no conditions on writes, no bulk deletion, and a strict DELETE. */
const ignoring: Fault = async (call, backend) => {
  if (call.url.searchParams.has('delete')) return refusal(400, 'NotImplemented')
  if (call.method === 'DELETE' && call.url.search === '') {
    const found = await backend({ ...call, method: 'GET' })
    if (found.status === 404) return found
  }
  return backend(withoutConditions(call))
}

/** Like older Ceph: ETags match only without quotes, and multipart uploads have no conditions. */
const unquoted: Fault = (call, backend) => {
  if (call.method === 'POST') return backend(withoutConditions(call))
  const etag = call.headers['if-match']
  return etag && backend({ ...call, headers: { ...call.headers, 'if-match': `"${etag}"` } })
}

/** Name → its fault, and the kinds of upload on which it enforces If-Match. */
export const SERVERS: Readonly<Record<string, { fault: Fault; enforces: readonly string[] }>> = {
  'enforces conditions': { fault: () => null, enforces: ['whole', 'multipart'] },
  'refuses an ETag without quotes': {
    fault: ({ headers }) =>
      /^[^"]/.test(headers['if-match'] ?? '') && refusal(400, 'InvalidArgument'),
    enforces: ['whole', 'multipart'],
  },
  'wants an ETag without quotes, and ignores it on multipart uploads': {
    fault: unquoted,
    enforces: ['whole'],
  },
  'ignores conditions, and has no bulk deletion': { fault: ignoring, enforces: [] },
  'refuses conditions with 400': {
    fault: call => isConditional(call) && refusal(400, 'NotImplemented'),
    enforces: [],
  },
  'refuses conditions with 501': {
    fault: call => isConditional(call) && refusal(501, 'NotImplemented'),
    enforces: [],
  },
}
