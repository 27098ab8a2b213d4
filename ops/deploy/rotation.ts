// The rotation of a credential in a running cluster, for `serve` and `init` alike.
//
// Machines first accept the new credential beside the old one, then switch to it, and then drop the
// old one. Machines that are one phase apart work together, and those two apart do not. So no step
// begins until every machine has finished the one before. Each step is safe to repeat.

import { describe, Refusal } from '../../server/process/lifecycle.ts'
import type { Phase } from '../agent/served/cluster-secret.ts'
import type { Lines } from './agents.ts'

const PHASES: readonly Phase[] = ['add', 'switch', 'drop']
/** A stolen admin token can create tokens until it is revoked, so one sweep may miss some. */
const SWEEPS_MAX = 5

export type { Phase }

type Named = { readonly name: string }
type Failure = Named & { readonly reason: string }

/** Work for every machine. `run` rejects with the reason why one has not finished it. */
export type Task<Machine, Result = unknown> = {
  readonly run: (machine: Machine) => Promise<Result>
  /** `results` are those of the other machines. */
  readonly refusal: (failures: readonly Failure[], results: readonly Result[]) => Lines
}

export type Step<Machine, Result = unknown> = {
  /** Confirms the step before, if an earlier command has taken that. */
  readonly check?: Task<Machine> | null
  /** Changes the operator's files. */
  readonly write?: () => void | Promise<void>
  /** Sends the change, and waits until it is in use. Absent if the operator copies the files. */
  readonly deliver?: Task<Machine, Result>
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

/** Takes the step of each phase, from `first` on. */
export async function rotate<Machine extends Named>(
  machines: readonly Machine[],
  stepOf: (phase: Phase) => Step<Machine>,
  first: Phase = 'add',
): Promise<void> {
  for (const phase of PHASES.slice(PHASES.indexOf(first))) await takeStep(machines, stepOf(phase))
}

/** Writes nothing if a machine fails the check. Resolves to the results of the delivery. */
export async function takeStep<Machine extends Named, Result>(
  machines: readonly Machine[],
  { check, write, deliver }: Step<Machine, Result>,
): Promise<readonly Result[]> {
  if (check) await onEvery(machines, check)
  await write?.()
  return deliver ? await onEvery(machines, deliver) : []
}

/** Runs the task on all machines at once. Refuses, with each cause, unless all have finished it. */
export async function onEvery<Machine extends Named, Result>(
  machines: readonly Machine[],
  { run, refusal }: Task<Machine, Result>,
): Promise<readonly Result[]> {
  const outcomes = await Promise.allSettled(machines.map(run))
  const results = outcomes.flatMap(one => (one.status === 'fulfilled' ? [one.value] : []))
  const failures = machines.flatMap(({ name }, at) => {
    const outcome = outcomes[at]
    return outcome?.status === 'rejected' ? [{ name, reason: describe(outcome.reason) }] : []
  })
  if (failures.length === 0) return results
  throw new Refusal(refusal(failures, results).join('\n'))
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
