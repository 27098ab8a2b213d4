// The OpenAPI entries of the relay. The API port takes its requests before any route is matched.

import { RELAY_PATH } from '../../../server/client/relay/protocol.ts'
import type { DescribedRoute } from '../../../server/http/routes/openapi.ts'

const IN_PATH = { in: 'path', required: true, schema: { type: 'string' } }
const ANY_BODY = { content: { '*/*': { schema: {} } } }
const METHODS = ['GET', 'POST', 'PUT', 'DELETE'] as const

export const RELAY_DOCS: readonly DescribedRoute[] = METHODS.map(method => ({
  method,
  path: `${RELAY_PATH}{node}/{target}`,
  role: method === 'GET' ? 'monitor' : 'admin',
  doc: {
    operationId: `relay-${method.toLowerCase()}`,
    summary: 'Pass a request to one replica, agent or archive of the cluster',
    description:
      "The request keeps its query, body and token. The target checks the token, so its route decides which role is needed. A response with the header Shardglass-Relay: passed is the target's own, whatever its status.",
    parameters: [
      { ...IN_PATH, name: 'node', description: 'HOST:PORT, as the cluster lists it' },
      { ...IN_PATH, name: 'target', description: 'the path there; its slashes are not encoded' },
    ],
    ...(method !== 'GET' && { requestBody: { required: false, ...ANY_BODY } }),
    responses: {
      200: { description: "the target's response", ...ANY_BODY },
      403: {
        description:
          "Shardglass-Relay: refused, for an unknown address, a peers' route or a second hop",
      },
      503: {
        description: 'Shardglass-Relay: failed CODE, if the machine cannot connect; no effect',
      },
    },
  },
}))
