// Runs one seed of whichever kind of simulation the shape asks for.

import { runBackupSeed } from './backup/run-seed.ts'
import { runOperatorSeed } from './operator/run-seed.ts'
import { drawOptions, type RunShape } from './options.ts'
import { type RunResult, runSeed } from './run-seed.ts'

export async function playSeed(
  seed: number,
  shape: RunShape,
  trace?: (line: string) => void,
): Promise<RunResult> {
  const options = drawOptions(seed, shape)
  if (shape.hasBackups && !shape.hasOperator) return runBackupSeed(options, trace)
  return shape.hasOperator ? runOperatorSeed(options, trace) : runSeed(options, trace)
}
