// `secret-record.json`: what a served machine's volume remembers of its secret, so that credentials
// which a rotation has dropped never return. It has no seed and no key of a CA.

import { existsSync } from 'node:fs'
import * as z from 'zod'
import { readJsonFile } from '../folder.ts'
import {
  type ClusterSecret,
  fingerprintOf,
  joinTokensOf,
  keySwitchesUpTo,
} from './cluster-secret.ts'

/** The most recently removed ones are kept. */
const REMOVED_CAS_MAX = 256

const SECRET_RECORD = z.object({
  format: z.literal(1),
  /** The revision of the secret from which the volume's files derive. */
  revision: z.int(),
  fingerprint: z.string(),
  /** They do not follow from an older secret. The machine sends the first. */
  joinTokens: z.tuple([z.string()], z.string()).readonly(),
  /** Another machine has a later revision, so this one has dropped what its secret has replaced. */
  isSuperseded: z.boolean(),
  /** The CAs that have left --tls-dir, and the secret's revision at that time. */
  removedCas: z.array(z.object({ fingerprint: z.string(), revision: z.int() })).readonly(),
})

export type SecretRecord = Readonly<z.infer<typeof SECRET_RECORD>>

/** Null for an empty volume, and for one of release 0.6.0. */
export function readSecretRecord(path: string): SecretRecord | null {
  return existsSync(path) ? readJsonFile(path, SECRET_RECORD) : null
}

export function recordOf(secret: ClusterSecret): SecretRecord {
  return {
    format: 1,
    revision: secret.revision,
    fingerprint: fingerprintOf(secret),
    joinTokens: joinTokensOf(secret),
    isSuperseded: false,
    removedCas: [],
  }
}

/** The record once the trusted CAs, given by their fingerprints, have changed. */
export function withTrusted(
  record: SecretRecord,
  { before, after }: Readonly<Record<'before' | 'after', readonly string[]>>,
): SecretRecord {
  const { revision, removedCas } = record
  const removed = [...removedCas, ...before.map(fingerprint => ({ fingerprint, revision }))]
  const absent = removed.filter(({ fingerprint }) => !after.includes(fingerprint))
  return { ...record, removedCas: absent.slice(-REMOVED_CAS_MAX) }
}

/**
 * Whether a CA was removed before the present peer token came into use. Any holder of one of its
 * certificates would be sent that token. Until then, a CA that was removed too early may return.
 */
export function isBarred({ revision, removedCas }: SecretRecord, fingerprint: string): boolean {
  const removal = removedCas.find(one => one.fingerprint === fingerprint)
  return removal !== undefined && keySwitchesUpTo(removal.revision) < keySwitchesUpTo(revision)
}
