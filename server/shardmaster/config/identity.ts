// A cluster's identity distinguishes it from every other cluster, even from an earlier one with the
// same name and addresses. The first configuration made at cluster version 4 gets the identity and
// all later ones keep it. So groups store it too, and a rebuild of the shardmasters recovers it.

import { fnv1aBytes } from '../../base/bytes.ts'
import { object, text, uint, type ValueOf } from '../../base/schema.ts'

export const identitySchema = object({
  id: text(16, /^[\da-f]{16}$/),
  /** When the first group joined, ms since 1970. 0 if the cluster got its identity in an upgrade. */
  bornAt: uint,
})
export type ClusterIdentity = ValueOf<typeof identitySchema>

/**
 * Creates an identity from the time and the id of the shardmasters' log (`formation`). The core has
 * no randomness, but that id derives from random values. `isNew` is false for a cluster that gets
 * its identity in an upgrade.
 */
export function newIdentity(formation: string, wallMs: number, isNew: boolean): ClusterIdentity {
  const hex = (seed: string): string => fnv1aBytes(Buffer.from(seed)).toString(16).padStart(8, '0')
  return { id: hex(formation) + hex(`${wallMs}/${formation}`), bornAt: isNew ? wallMs : 0 }
}
