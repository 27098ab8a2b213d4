// Chooses the planted bugs that CI runs: those in changed files first, then others. The commit
// decides the order, so a commit always gets the same sample and successive commits cover the list.

import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import type { Mutant } from './mutant.ts'

/** Keeps CI within its time however many files changed. */
export const SAMPLE_SIZE = 80
export const CHANGED_MAX = 60
const RECENT_COMMITS = 20

export type Changes = { readonly commit: string; readonly files: ReadonlySet<string> }

export function sampleOf(mutants: readonly Mutant[], { commit, files }: Changes): Mutant[] {
  const rank = (name: string): number =>
    createHash('sha256').update(commit).update(name).digest().readUInt32BE()
  const shuffled = mutants.toSorted((a, b) => rank(a.name) - rank(b.name))
  const changed = shuffled.filter(
    ({ file, by }) => files.has(file) || ('file' in by && files.has(by.file)),
  )
  return [...new Set([...changed.slice(0, CHANGED_MAX), ...shuffled])].slice(0, SAMPLE_SIZE)
}

/** Since the commit CI_BASE, or in the last few. Outside a git checkout nothing has changed. */
export function recentChanges(root: string): Changes {
  const git = (...args: string[]): string | null => {
    const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
    return status === 0 ? stdout.trim() : null
  }
  const base = process.env.CI_BASE
  const files = git('diff', '--name-only', base || `HEAD~${RECENT_COMMITS}`, '--')
  if (files === null && base) throw new Error(`CI_BASE: git does not know the commit ${base}`)
  return { commit: git('rev-parse', 'HEAD') ?? '', files: new Set(files?.split('\n')) }
}
