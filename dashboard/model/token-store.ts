// Where the Settings page manages tokens: in the cluster, or, before cluster version 3, in this
// machine's tokens file.

import { hasJobRole } from '../../server/base/tokens.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import type {
  Delivery,
  ListedToken,
  NewToken,
} from '../../server/client/shardmaster/token-calls.ts'
import { changeTokens, readTokens } from '../../server/credentials/tokens-file.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import type { Session } from '../auth/session.ts'
import type { Services } from '../services.ts'

/** Lists, creates and revokes tokens. The methods reject with a ShardglassError. */
export type TokenStore = {
  readonly isFile: boolean
  list(): Promise<readonly ListedToken[]>
  create(wanted: NewToken): Promise<Delivery & { readonly token: string }>
  revoke(name: string): Promise<Delivery>
}

const CLUSTER_TOKENS_VERSION = 3
const LIST_MS = 2_000
const LOCAL_ONLY: Delivery = {
  confirmed: ['this dashboard'],
  unconfirmed: ['every process that reads another tokens file'],
}

export async function tokenStore(services: Services, session: Session): Promise<TokenStore> {
  const { nodes } = await services.reader.current()
  const versions = nodes.flatMap(({ status }) => (status ? [status.rules?.current ?? 0] : []))
  const isOld = versions.length > 0 && Math.max(...versions) < CLUSTER_TOKENS_VERSION
  if (isOld && services.tokensFile !== null) return fileStore(services.tokensFile)
  const { tokens } = services.clients.of(session.token).shardmasters
  return {
    isFile: false,
    list: () => tokens.list({ timeoutMs: LIST_MS }),
    create: wanted => tokens.create(wanted),
    revoke: name => tokens.revoke(name),
  }
}

function fileStore(file: string): TokenStore {
  return {
    isFile: true,
    list: async () =>
      readTokens(file).map(({ hash: _, ...token }) => ({
        ...token,
        state: 'valid',
        source: 'file',
      })),
    create: async ({ name, role, prefix, ttlMs }) => {
      if (ttlMs !== undefined) throw conflict('an expiry needs cluster version 3')
      // Nodes of earlier releases may read the same file, and would reject all of it.
      if (hasJobRole({ role })) throw conflict(`the role ${role} needs cluster version 4`)
      if (readTokens(file).some(token => token.name === name))
        throw conflict(`a token named ${name} already exists`)
      const token = newToken()
      changeTokens(file, known => [...known, { name, role, prefix, hash: hashToken(token) }])
      return { token, ...LOCAL_ONLY }
    },
    // No last-admin check is needed here: the logged-in admin cannot revoke their own token.
    revoke: async name => {
      changeTokens(file, known => known.filter(token => token.name !== name))
      return LOCAL_ONLY
    },
  }
}

function conflict(detail: string): ShardglassError {
  return new ShardglassError({ code: 'conflict', status: 409, outcome: 'not_applied', detail })
}
