// The rotation of a credential in a running cluster.
//
// Machines first accept the new credential beside the old one, then switch to it, and then drop the
// old one. Machines that are one phase apart work together, and those two apart do not. So no step
// begins until every machine has finished the one before. Each step is safe to repeat.

import { describe, Refusal } from '../../../server/process/lifecycle.ts'
import type { Phase } from '../agent/served/cluster-secret.ts'
import type { Lines } from './agents.ts'

/** A stolen admin token can create tokens until it is revoked, so one sweep may miss some. */
const SWEEPS_MAX = 5

type Named = { readonly name: string }
type Failure = Named & { readonly reason: string }

/** A check of every machine. `run` rejects with the reason why one fails it. */
export type Task<Machine> = {
  readonly run: (machine: Machine) => Promise<void>
  readonly refusal: (failures: readonly Failure[]) => Lines
}

/** The credentials that a machine accepts after the phase. It uses the first. */
export function heldAfter<Credential>(
  phase: Phase,
  [used, other = used]: readonly [Credential, ...Credential[]],
  create: () => Credential,
): [Credential, ...Credential[]] {
  if (phase === 'add') return [used, create()]
  return phase === 'switch' ? [other, used] : [used]
}

/** Checks all machines at once. Refuses, with each cause, unless all pass. */
export async function onEvery<Machine extends Named>(
  machines: readonly Machine[],
  { run, refusal }: Task<Machine>,
): Promise<void> {
  const outcomes = await Promise.allSettled(machines.map(run))
  const failures = machines.flatMap(({ name }, at) => {
    const outcome = outcomes[at]
    return outcome?.status === 'rejected' ? [{ name, reason: describe(outcome.reason) }] : []
  })
  if (failures.length > 0) throw new Refusal(refusal(failures).join('\n'))
}

/** Repeats `sweep` until it revokes no more tokens. Resolves to the names of all that it revoked. */
export async function sweepTokens(sweep: () => Promise<Lines>): Promise<Lines> {
  const revoked: string[] = []
  for (let round = 0; round < SWEEPS_MAX; round++) {
    const names = await sweep()
    if (names.length === 0) return revoked
    revoked.push(...names)
  }
  throw new Refusal('somebody keeps adding tokens: is another machine in the wrong hands?')
}
