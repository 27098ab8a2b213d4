// The identity of a cluster tells it from every other one, also from an earlier one with the same name and addresses.
// The first configuration that is made at cluster version 4 gets it and all later ones keep it, so groups store it
// too, and a rebuild of the shardmasters takes it back from them.

import { fnv1aBytes } from '../base/bytes.ts'
import { object, text, uint } from '../base/schema.ts'

export type ClusterIdentity = {
  readonly id: string
  /** When the cluster's first group joined, ms since 1970. 0: before it got its identity, in an upgrade. */
  readonly bornAt: number
}

export const identitySchema = object<ClusterIdentity>({
  id: text(16, /^[\da-f]{16}$/),
  bornAt: uint,
})

/** The core has no randomness of its own: the shardmasters' formation id is made of their random incarnations. */
export function newIdentity(formation: string, wallMs: number, isNew: boolean): ClusterIdentity {
  const hex = (seed: string): string => fnv1aBytes(Buffer.from(seed)).toString(16).padStart(8, '0')
  return { id: hex(formation) + hex(`${wallMs}/${formation}`), bornAt: isNew ? wallMs : 0 }
}
