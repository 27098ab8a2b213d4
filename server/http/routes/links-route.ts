// `GET /v1/links`: what this node has measured about its links and its clock.

import { type NetworkReport, networkReport } from '../../network/links/report.ts'
import { jsonBody, jsonResponse, type Route } from '../route.ts'

export function linksRoute(): Route<{ readonly links: () => NetworkReport }> {
  return {
    method: 'GET',
    path: '/v1/links',
    role: 'monitor',
    doc: {
      operationId: 'links',
      summary: 'Round trip, loss and clock offset to the peers that this node measures',
      responses: { 200: { description: 'links', ...jsonBody(networkReport.json) } },
    },
    handle: (_, { links }) => jsonResponse(links()),
  }
}
