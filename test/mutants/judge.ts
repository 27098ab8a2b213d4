// Plants each bug in a copy of the sources and runs the test that must catch it. A failure counts
// only if the same run passes without the bug.

import {
  chmodSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { compile, compileFile, OUTPUT, SOURCE_FOLDERS } from '../support/runner/compile.ts'
import { inParallel, type Run, runNode } from '../support/runner/processes.ts'
import {
  type Catcher,
  commandOf,
  describe,
  isCaught,
  type Mutant,
  plant,
  type Verdict,
  verdictOf,
} from './mutant.ts'

const FOLDERS = SOURCE_FOLDERS.flatMap(folder => [folder, join(OUTPUT, folder)])
const COPIED = [...FOLDERS, 'package.json', 'tsconfig.json', 'Procfile']
const LINKED = ['node_modules', join(OUTPUT, 'cache')]
/** Some catchers mostly wait: one per core leaves a third of the machine idle. */
const JOBS = Math.ceil(1.5 * availableParallelism())
const CATCHER_MS_MAX = 300_000
/** How long a test waits for a condition that the planted bug may prevent. */
const READY_MS_MAX = 30_000

/** Whether the catching test runs alone or after the tests before it in its file. */
type Scope = 'alone' | 'in-order'

/** Runs without a bug, by catcher and scope. */
type Controls = Map<string, Promise<Run>>

/** Prints a line for each bug. `passed` counts those that were caught. */
export async function judgeAll(
  root: string,
  mutants: readonly Mutant[],
): Promise<{ readonly passed: number; readonly failed: number }> {
  const trees: string[] = []
  const controls: Controls = new Map()
  const counts = { passed: 0, failed: 0 }
  await compile(root)
  await inParallel(mutants, JOBS, async (mutant, job) => {
    trees[job] ??= copySources(root)
    const startedAt = performance.now()
    let verdict = await judge(trees[job], mutant, 'alone', controls)
    // The test may depend on what earlier tests of its file did.
    if (verdict.type !== 'caught' && 'test' in mutant.by) {
      verdict = await judge(trees[job], mutant, 'in-order', controls)
    }
    counts[verdict.type === 'caught' ? 'passed' : 'failed'] += 1
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    const progress = `[${counts.passed + counts.failed}/${mutants.length}]`
    console.log(`${progress} ${mutant.name}: ${words(verdict)} (${seconds} s)`)
  })
  return counts
}

/** A compiled copy that shares the code cache. It is removed when this process exits. */
function copySources(root: string): string {
  const tree = mkdtempSync(join(tmpdir(), 'shardglass-mutants-'))
  process.on('exit', () => rmSync(tree, { recursive: true, force: true }))
  chmodSync(tree, 0o755) // some tests start processes of other users
  for (const part of COPIED.filter(part => existsSync(join(root, part)))) {
    cpSync(join(root, part), join(tree, part), { recursive: true })
  }
  for (const part of LINKED) symlinkSync(join(root, part), join(tree, part))
  return tree
}

async function judge(
  tree: string,
  mutant: Mutant,
  scope: Scope,
  controls: Controls,
): Promise<Verdict> {
  const { file, by } = mutant
  const source = readFileSync(join(tree, file), 'utf8')
  const planted = plant(source, mutant)
  if (typeof planted === 'number') return { type: 'stale', count: planted }
  const key = JSON.stringify([by, scope])
  const control = controls.get(key) ?? runCatcher(tree, by, scope)
  controls.set(key, control)
  const { code, output } = await control
  if (code !== 0) return { type: 'unclear', why: `${describe(by)} fails without it:\n${output}` }
  try {
    await rewrite(tree, file, planted)
    const run = await runCatcher(tree, by, scope)
    return verdictOf(by, run.output, run)
  } catch (error) {
    return { type: 'unclear', why: String(error) }
  } finally {
    await rewrite(tree, file, source)
  }
}

async function rewrite(tree: string, file: string, source: string): Promise<void> {
  writeFileSync(join(tree, file), source)
  if (/\.tsx?$/.test(file)) await compileFile(tree, file)
}

function runCatcher(tree: string, by: Catcher, scope: Scope): Promise<Run> {
  const name = 'test' in by ? [by.row, by.test].filter(Boolean).join(' ') : null
  const catching = name === null ? {} : { CATCHING_TEST: name, CATCHING_SCOPE: scope }
  return runNode(commandOf(by), {
    cwd: tree,
    env: {
      TMPDIR: tree,
      READY_MS_MAX: String(READY_MS_MAX),
      ...catching,
    },
    timeoutMs: CATCHER_MS_MAX,
    isEnough: output => isCaught(by, output),
  })
}

/** What stands behind a mutant's name in the report. */
function words(verdict: Verdict): string {
  switch (verdict.type) {
    case 'caught':
      return `caught: ${verdict.by[0]}${verdict.by.length > 1 ? ` (+${verdict.by.length - 1})` : ''}`
    case 'survived':
      return 'SURVIVED'
    case 'stale':
      return `STALE: its text is there ${verdict.count} times`
    case 'unclear':
      return `UNCLEAR: ${verdict.why}`
  }
}
