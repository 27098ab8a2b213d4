// Runs one seed of whichever kind of simulation the shape asks for.

import '../support/strict.ts'
import { SimulatedAudit } from './audit.ts'
import { runBackupSeed } from './backup/run-seed.ts'
import { runFloorSeed } from './floor/run-seed.ts'
import { runKeyspaceSeed } from './keyspaces/run-seed.ts'
import { runMachinesSeed } from './machines/run-seed.ts'
import { runOperatorSeed } from './operator/run-seed.ts'
import { drawOptions, type RunOptions, type RunShape } from './options.ts'
import { type RunResult, runSeed } from './run-seed.ts'
import { runSlowSeed } from './slow/run-seed.ts'

export async function playSeed(
  seed: number,
  shape: RunShape,
  trace?: (line: string) => void,
): Promise<RunResult> {
  if (shape.hasMachines) return runMachinesSeed(seed, trace)
  const options = drawOptions(seed, shape)
  if (!shape.hasAudit) return play(options, shape, trace)
  const audit = new SimulatedAudit(seed)
  const result = await play({ ...options, audit }, shape, trace)
  const { checks, violations } = audit.finish()
  const counters = new Map(result.counters)
  for (const { check, checked, unseen } of checks) {
    counters.set(`audit: ${check} checked`, checked).set(`audit: ${check} not seen`, unseen)
  }
  const found = violations.length === 0 ? null : `audit: ${JSON.stringify(violations)}`
  return { ...result, counters, violation: result.violation ?? found }
}

function play(options: RunOptions, shape: RunShape, trace?: (line: string) => void) {
  if (shape.hasKeyspaces) return runKeyspaceSeed(options, trace)
  if (shape.crossesFloor) return runFloorSeed(options, trace)
  if (shape.isSlow) return runSlowSeed(options, trace)
  if (shape.hasBackups && !shape.hasOperator) return runBackupSeed(options, trace)
  return shape.hasOperator ? runOperatorSeed(options, trace) : runSeed(options, trace)
}
