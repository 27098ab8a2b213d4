// Many seeds over several processes; each has every n-th seed.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import type { RunShape } from './options.ts'
import { playSeed } from './play.ts'
import type { RunResult } from './run-seed.ts'
import type { Job } from './worker.ts'

export type Seeds = { readonly first: number; readonly count: number }

/** Nearly all that a seed makes is garbage when it ends, and each core has a job. */
const WORKER_FLAGS = [
  '--max-semi-space-size=64',
  '--single-threaded-gc',
  '--heap-growing-percent=300',
]

/** From so many seeds on, a bundled worker saves more than it costs to build. */
const BUNDLED_SEEDS_MIN = 20

/** Results come in any order. One job with few seeds runs in this process. */
export async function runSeeds(
  { first, count }: Seeds,
  options: { readonly shape: RunShape; readonly jobs: number },
  onResult: (result: RunResult) => void,
): Promise<void> {
  const { shape, jobs } = options
  const seeds = Array.from({ length: count }, (_, index) => first + index)
  if (jobs <= 1 && count < BUNDLED_SEEDS_MIN) {
    for (const seed of seeds) onResult(await playSeed(seed, shape))
    return
  }
  const works = Array.from({ length: jobs }, (_, job) => ({
    seeds: seeds.filter(seed => seed % jobs === job),
    shape,
  }))
  await Promise.all(works.map(work => runElsewhere(work, onResult)))
}

/** Built as the programs are, which is quicker than the sources; `--twice` shows that both do the same. */
function builtWorker(): string {
  const { outputFiles } = buildSync({
    entryPoints: [fileURLToPath(new URL('./worker.ts', import.meta.url))],
    bundle: true,
    format: 'esm',
    platform: 'node',
    write: false,
  })
  return outputFiles.map(({ text }) => text).join('')
}

/** In a process of its own. */
export async function runElsewhere(job: Job, onResult: (result: RunResult) => void): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-simulation-'))
  const file = join(folder, 'worker.mjs')
  writeFileSync(file, builtWorker())
  const worker = fork(file, { serialization: 'advanced', execArgv: WORKER_FLAGS })
  worker.on('message', (result: RunResult) => onResult(result))
  worker.send(job)
  const [code] = await once(worker, 'exit').finally(() => rmSync(folder, { recursive: true }))
  if (code !== 0) throw new Error('a job ended before its seeds did')
}
