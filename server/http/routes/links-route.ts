// `GET /v1/links`: what this node has measured about its links and its clock.

import { LINK_STATES, type NetworkReport } from '../../network/links/report.ts'
import { jsonResponse, type Route } from '../route.ts'

const ADDRESS = { gid: { type: 'integer' }, replica: { type: 'integer' } }

function objectOf(properties: object): object {
  return { type: 'object', required: Object.keys(properties), properties }
}

function clockOf(description: string): object {
  const offset = objectOf({ offsetMs: { type: 'number' }, uncertaintyMs: { type: 'number' } })
  return { ...offset, type: ['object', 'null'], description }
}

const LINK = objectOf({
  ...ADDRESS,
  url: { type: 'string' },
  state: { type: 'string', enum: LINK_STATES },
  relay: { type: ['string', 'null'], description: 'base URL of the node that carries the traffic' },
  roundTripMicros: { type: ['number', 'null'] },
  lossRatio: { type: ['number', 'null'], description: 'share of recent pings that were resent' },
  clock: clockOf("how far the peer's clock is ahead of this node's"),
})

export function linksRoute(report: () => NetworkReport): Route {
  const schema = objectOf({
    ...ADDRESS,
    host: { type: 'string' },
    clock: clockOf("how far this node's clock is ahead of the median of the hosts"),
    links: { type: 'array', items: LINK },
  })
  return {
    method: 'GET',
    path: '/v1/links',
    role: 'monitor',
    doc: {
      operationId: 'links',
      summary: 'Round trip, loss and clock offset to the peers that this node measures',
      responses: { 200: { description: 'links', content: { 'application/json': { schema } } } },
    },
    handle: () => jsonResponse(report()),
  }
}
