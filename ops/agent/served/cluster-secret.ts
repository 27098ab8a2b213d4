// `cluster.secret`, the one file that all machines of `shardglass serve` share, and the tokens that
// derive from it. During a rotation it has two CAs or two keys: a machine uses the first, and
// accepts both.

import { createHash, createHmac, X509Certificate } from 'node:crypto'
import * as z from 'zod'
import { jsonOf } from '../../../server/base/json.ts'
import { TOKEN_HASH, TOKEN_NAME, type TokenRecord } from '../../../server/base/tokens.ts'
import { RETIRED_TOKENS_MAX } from '../../../server/credentials/peer-tokens.ts'
import { isCode, readSecret } from '../../../server/credentials/secrets.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { transient } from '../../../server/process/transient.ts'
import { parseKey } from '../../../server/tls/certificates.ts'
import type { Issued } from '../../provision/x509.ts'

const seed = z.string().regex(/^[\w-]{32,512}$/)
const ca = z.strictObject({ cert: z.string(), key: z.string() }).refine(isKeyPair)
const key = z.strictObject({
  seed,
  admin: z.strictObject({ name: z.string().regex(TOKEN_NAME), hash: z.string().regex(TOKEN_HASH) }),
})

const CLUSTER_SECRET = z.strictObject({
  format: z.literal(1),
  /** The number of rotation steps since the secret was made. */
  revision: z.int().min(0),
  cas: z.tuple([ca], ca).refine(all => all.length <= 2),
  keys: z.tuple([key], key).refine(all => all.length <= 2),
  /** Newest first. They open nothing, but the history of keys was hashed under their tokens. */
  retiredSeeds: z.array(seed).max(RETIRED_TOKENS_MAX),
})

export type ClusterSecret = z.infer<typeof CLUSTER_SECRET>

/** Throws an error that names the file, and never quotes it. */
export function readClusterSecret(path: string): ClusterSecret {
  try {
    const { data } = CLUSTER_SECRET.safeParse(jsonOf(Buffer.from(readSecret(path))))
    if (data !== undefined) return data
  } catch (error) {
    throw isCode(error, 'ENOENT') ? transient(new Refusal(`${path} does not exist`)) : error
  }
  throw new Refusal(`${path} is damaged, or is not the cluster.secret of shardglass secret`)
}

/** Tells two secrets apart, and reveals neither. */
export function fingerprintOf(secret: ClusterSecret): string {
  return createHash('sha256').update(JSON.stringify(secret)).digest('hex').slice(0, 16)
}

/** It depends on the cluster's id, so a volume of a former cluster has no access to this one. */
export function peerTokenOf(seed: string, { cluster }: { readonly cluster: string }): string {
  return createHmac('sha256', seed).update(`shardglass: peer of ${cluster}`).digest('base64url')
}

/** The tokens of a machine that does not know its cluster yet. It sends the first. */
export function joinTokensOf({ keys }: ClusterSecret): readonly [string, ...string[]] {
  const tokenOf = ({ seed }: ClusterSecret['keys'][0]): string =>
    createHmac('sha256', seed).update('shardglass: join').digest('base64url')
  return [tokenOf(keys[0]), ...keys.slice(1).map(tokenOf)]
}

export function adminTokensOf({ keys }: ClusterSecret): readonly TokenRecord[] {
  return keys.map(({ admin: { name, hash } }) => ({ name, role: 'admin', hash }))
}

/** The trusted CAs in PEM format. */
export function bundleOf({ cas }: ClusterSecret): string {
  return cas.map(({ cert }) => cert).join('')
}

function isKeyPair({ cert, key }: Issued): boolean {
  try {
    return new X509Certificate(cert).checkPrivateKey(parseKey(key, ''))
  } catch {
    return false
  }
}
