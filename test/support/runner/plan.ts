// Turns the options of `npm test` into stages, which run one after the other.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { CI, LONG, STORIES } from './tiers.ts'

export type Tier = 'quick' | 'ci' | 'story' | 'long'

export type Selection = Partial<Readonly<Record<'ci' | 'all' | 'extended', boolean>>> & {
  readonly names: readonly string[]
  readonly long: readonly string[]
  readonly mutants: boolean
  /** How many rounds to run under stress. */
  readonly stress?: number
}

export type Stage = {
  readonly name: string
  readonly files: readonly string[]
  readonly isSerial?: true
  readonly isFullSize?: true
  readonly mutants?: 'sample' | 'all'
  /** Under stress, from 1. */
  readonly round?: number
}

const GROUPS = Object.entries({ ci: CI, story: STORIES, ...LONG })
export const LISTED = GROUPS.flatMap(([, paths]) => paths)
export const LONG_PARTS = [...Object.keys(LONG), 'full-quick', 'full-ci', 'full-story', 'mutants']

const VALUE_IMPORT = /^(?:import|export) (?!type\b)[^'=]*'(\.[^']+)'/gm

/** The tier, or the part of the long tier. */
function groupOf(file: string): string {
  const holds = (path: string): boolean => path.endsWith('/') && file.startsWith(path)
  const group =
    GROUPS.find(([, paths]) => paths.includes(file)) ??
    GROUPS.find(([, paths]) => paths.some(holds))
  return group?.[0] ?? 'quick'
}

export function tierOf(file: string): Tier {
  const group = groupOf(file)
  return group in LONG ? 'long' : (group as Tier)
}

export function planOf(root: string, files: readonly string[], selection: Selection): Stage[] {
  const stages = stageNames(selection)
    .map(name => stageOf(root, name, files))
    .filter(stage => stage.files.length > 0 || (stage.mutants && selection.mutants))
  if (selection.stress === undefined) return stages
  return Array.from({ length: selection.stress }, (_, index) =>
    stages.filter(stage => !stage.mutants).map(stage => ({ ...stage, round: index + 1 })),
  ).flat()
}

function stageNames({ names, long, ci, all, extended }: Selection): readonly string[] {
  if (names.length > 0 && long.length === 0) return ['quick', 'ci', 'story', ...Object.keys(LONG)]
  const parts = all || extended ? LONG_PARTS : long
  if (!ci && !all) return parts.length > 0 ? parts : ['quick']
  return ['quick', 'ci', ...(parts.includes('mutants') ? [] : ['planted bugs']), 'story', ...parts]
}

function stageOf(root: string, name: string, all: readonly string[]): Stage {
  if (name === 'planted bugs') return { name, files: [], mutants: 'sample' }
  if (name === 'mutants') return { name, files: [], mutants: 'all' }
  const group = name.replace(/^full-/, '')
  const files = all
    .filter(file => groupOf(file) === group)
    .filter(file => group === name || mentions(root, file, /\/size\.ts'/))
  const rank = (file: string): number => LISTED.indexOf(file)
  return {
    name,
    files: files.sort((a, b) => rank(a) - rank(b)),
    ...((group === 'story' || group in LONG) && { isSerial: true }),
    ...(LONG_PARTS.includes(name) && { isFullSize: true }),
  }
}

/** Looks at the file and at the test code that it imports, directly or not. */
function mentions(root: string, file: string, pattern: RegExp): boolean {
  const reached = new Set([file])
  for (const path of reached) {
    if (!path.startsWith('test/') || !existsSync(join(root, path))) continue
    const source = readFileSync(join(root, path), 'utf8')
    if (pattern.test(source)) return true
    for (const [, target = ''] of source.matchAll(VALUE_IMPORT)) {
      reached.add(join(dirname(path), target))
    }
  }
  return false
}
