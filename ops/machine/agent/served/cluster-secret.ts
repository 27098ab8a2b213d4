// `cluster.secret`, the one file that all machines of `shardglass serve` share, and the tokens that
// derive from it. During a rotation it has two CAs or two keys: a machine uses the first, and
// accepts both.

import { createHash, createHmac, X509Certificate } from 'node:crypto'
import * as z from 'zod'
import { jsonOf } from '../../../../server/base/json.ts'
import { TOKEN_HASH, TOKEN_NAME, type TokenRecord } from '../../../../server/base/tokens.ts'
import { RETIRED_TOKENS_MAX } from '../../../../server/credentials/peer-tokens.ts'
import { isCode, readSecret } from '../../../../server/credentials/secrets.ts'
import { TOKEN_RECORD } from '../../../../server/credentials/token-sync.ts'
import { Refusal } from '../../../../server/process/lifecycle.ts'
import { transient } from '../../../../server/process/transient.ts'
import { parseKey } from '../../../../server/tls/certificates.ts'
import type { Issued } from '../../provision/x509.ts'

/** Random, or from `adoptedSeed`. */
const seed = z.string().regex(/^(?:[\w-]{32,512}|init [\w.-]+ \S+)$/)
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
  /** The further tokens of an adopted deployment, such as those of Prometheus and the backup. */
  tokens: z.array(TOKEN_RECORD).optional(),
})

export type Phase = 'add' | 'switch' | 'drop'
export type ClusterSecret = z.infer<typeof CLUSTER_SECRET>

/** What each step of a rotation does to the CAs and the keys. deploy/secret-folder.ts takes them. */
export const SCHEDULE: readonly { readonly ca?: Phase; readonly key?: Phase }[] = [
  { ca: 'add' },
  { ca: 'switch' },
  { ca: 'drop', key: 'add' },
  { key: 'switch' },
  { key: 'drop' },
]
export const STEPS = SCHEDULE.length

/** The last step that was taken; 0 if the secret was never rotated. */
export function stepOf({ revision }: Pick<ClusterSecret, 'revision'>): number {
  return revision === 0 ? 0 : ((revision - 1) % STEPS) + 1
}

/** Whether the secret still has a CA or a key that it has replaced, and that its next step drops. */
export function hasReplaced(secret: Pick<ClusterSecret, 'revision'>): boolean {
  const { ca, key } = SCHEDULE[stepOf(secret) - 1] ?? {}
  return ca === 'switch' || key === 'switch'
}

/** The secret without what it has replaced. Call it only if it `hasReplaced`. */
export function withoutReplaced(secret: ClusterSecret): ClusterSecret {
  const [ca] = secret.cas
  const [key, ...replaced] = secret.keys
  const retired = [...replaced.map(({ seed }) => seed), ...secret.retiredSeeds]
  return { ...secret, cas: [ca], keys: [key], retiredSeeds: retired.slice(0, RETIRED_TOKENS_MAX) }
}

/** How often the machines have switched to a new peer token, up to this revision. */
export function keySwitchesUpTo(revision: number): number {
  const step = SCHEDULE.findIndex(({ key }) => key === 'switch') + 1
  return Math.floor((revision + STEPS - step) / STEPS)
}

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

/** The seed that yields the peer token which `shardglass init` gave to this cluster. */
export function adoptedSeed(cluster: string, peerToken: string): string {
  return `init ${cluster} ${peerToken}`
}

/** It depends on the cluster's id, so a volume of a former cluster has no access to this one. */
export function peerTokenOf(seed: string, { cluster }: { readonly cluster: string }): string {
  const prefix = adoptedSeed(cluster, '')
  if (seed.startsWith(prefix)) return seed.slice(prefix.length)
  return createHmac('sha256', seed).update(`shardglass: peer of ${cluster}`).digest('base64url')
}

/** The tokens of a machine that does not know its cluster yet. It sends the first. */
export function joinTokensOf({ keys }: ClusterSecret): readonly [string, ...string[]] {
  const tokenOf = ({ seed }: ClusterSecret['keys'][0]): string =>
    createHmac('sha256', seed).update('shardglass: join').digest('base64url')
  return [tokenOf(keys[0]), ...keys.slice(1).map(tokenOf)]
}

/** The content of a machine's tokens file. */
export function fileTokensOf({ keys, tokens = [] }: ClusterSecret): readonly TokenRecord[] {
  const admins = keys.map(({ admin: { name, hash } }) => ({ name, role: 'admin', hash }) as const)
  return [...admins, ...tokens]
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
