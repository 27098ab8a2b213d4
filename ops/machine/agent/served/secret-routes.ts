// The one route about a served machine's credentials. They come from its secret alone, so no request
// changes them, and none reads them: a stolen admin token must not yield the next peer token.

import * as z from 'zod'
import { jsonResponse, type Route } from '../../../../server/http/route.ts'
import type { DerivedCredentials } from './derived-credentials.ts'

export const SECRET_PATH = '/v1/agent/secret'
/** `problem`: why the machine does not use its latest files. */
export const SECRET_STATE = z.object({
  fingerprint: z.string(),
  revision: z.int(),
  problem: z.string().nullable(),
  /** When the last rotation began, ms since 1970. Missing without one, and before 0.7.0. */
  rotatedAt: z.number().optional(),
})

export function secretRoute(credentials: DerivedCredentials): Route {
  return {
    method: 'GET',
    path: SECRET_PATH,
    role: 'monitor',
    doc: { summary: 'Which secret the machine uses' },
    handle: () => {
      const { fingerprint, revision } = credentials.record
      const { problem, rotatedAt } = credentials
      return jsonResponse({ fingerprint, revision, problem, rotatedAt })
    },
  }
}
