// The routes that another dashboard calls (partner.ts), and the one that the machine's agent polls.

import { Hono, type MiddlewareHandler } from 'hono'
import { jsonOf } from '../../server/base/json.ts'
import { COPIES_PATH } from '../../server/credentials/services-file.ts'
import { bearerToken, dashboardToken } from '../../server/http/gate/auth.ts'
import { isSameSecret } from '../auth/session.ts'
import { json } from '../exchange.ts'
import { CURSOR } from './copies.ts'
import type { Failover } from './failover.ts'
import { COPY_PATH, partnerToken } from './partner.ts'

/** GET returns the records after a cursor. POST makes this dashboard pull, and waits for that. */
export function partnerRoutes(failover: Failover, peerTokens: () => readonly string[]): Hono {
  const app = new Hono()
  const only =
    (tokenOf: (peerToken: string) => string): MiddlewareHandler =>
    async ({ req }, next) => {
      const token = bearerToken(req.header('authorization')) ?? ''
      const isOwn = peerTokens().some(peer => isSameSecret(token, tokenOf(peer)))
      if (!isOwn) return json({ error: "this route is for the cluster's own processes" }, 401)
      // An agent forwards the port of a dashboard that has moved, perhaps to the caller itself.
      if (req.header('via') !== undefined) return json({ error: 'that dashboard has moved' }, 410)
      return next()
    }
  app.get(COPIES_PATH, only(dashboardToken), () => json({ copiedFrom: failover.copiedFrom }))
  app.use(COPY_PATH, only(partnerToken))
  app.get(COPY_PATH, async ({ req }) => {
    const cursor = CURSOR.safeParse(jsonOf(Buffer.from(req.query('cursor') ?? '{}'))).data
    if (cursor === undefined) return json({ error: 'the cursor is not valid' }, 400)
    return json(await failover.replyTo(cursor))
  })
  return app.post(COPY_PATH, async () => {
    await failover.sync()
    return json({})
  })
}
