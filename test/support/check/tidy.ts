// Checks of the house style that no compiler or formatter makes: who may import whom,
// no rings of imports, no input or output in the core, and that every test file is run.
// Run: node --import tsx test/support/check/tidy.ts; prints one line per finding, exit code 1 if any.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { LISTED } from '../runner/plan.ts'
import { ringFindings } from './import-cycles.ts'
import { arrowFindings } from './import-rules.ts'
import { lineSaverFindings } from './line-savers.ts'
import { oneWayFindings } from './one-way.ts'

export type Source = { readonly path: string; readonly text: string }

const ROOTS = ['server', 'ops', 'dashboard', 'docs', 'test']

const CORE = /^server\/(?:paxos|replica|shardmaster|shardkv|base)\/(?!backend).+\.ts$/

/** What a pure core has no use for. Types of other modules are erased and harm nothing. */
const IMPURE: readonly (readonly [RegExp, string])[] = [
  [/\bfrom '(?!\.)[^']+'/, 'imports something from outside the project'],
  [/\bDate\b/, 'reads the wall clock'],
  [/\bperformance\./, 'reads a clock'],
  [/\bMath\.random\b/, 'draws randomness of its own'],
  [/\b(?:setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'uses a timer'],
  [/\basync (?:function\b|\(|\w+ =>|\w+\()|\bawait [\w(]/, 'is asynchronous'],
  [/\bPromise\b/, 'is asynchronous'],
  [/\bconsole\b/, 'prints'],
  [/\b(?:process|globalThis)\b(?=[.[])/, 'looks at its process'],
  [/(?<![.\w])(?:crypto\.|fetch\()/, 'does input or output'],
]

/** All findings, one line each. */
export function findings(sources: readonly Source[], testRun: string): readonly string[] {
  const single = sources.flatMap(source => [
    ...arrowFindings(source),
    ...purityFindings(source),
    ...styleFindings(source),
    ...copyFindings(source),
    ...lineSaverFindings(source.path, source.text),
    ...oneWayFindings(source.path, withoutComments(source.text)),
    ...runFindings(source, testRun),
  ])
  return [...single, ...ringFindings(sources)]
}

function purityFindings({ path, text }: Source): readonly string[] {
  if (!CORE.test(path)) return []
  const code = withoutComments(text)
  const found: string[] = []
  for (const [index, line] of code.split('\n').entries()) {
    for (const [pattern, what] of IMPURE) {
      if (pattern.test(line)) found.push(`${path}:${index + 1}: the core ${what}`)
    }
  }
  return found
}

function styleFindings({ path, text }: Source): readonly string[] {
  const found: string[] = []
  const name = path.split('/').at(-1) ?? ''
  if (/^(?:utils?|helpers?|common|types|manager|index)\./.test(name)) {
    found.push(`${path}: is named after nothing of the field`)
  }
  if (/^[A-Z]|[a-z][A-Z]|_/.test(name)) found.push(`${path}: file names are kebab-case`)
  const code = withoutComments(text)
  if (/\bcatch(?: \(\w+\))? \{\s*\}/.test(text)) found.push(`${path}: drops an error in silence`)
  if (/^export default\b/m.test(code)) found.push(`${path}: has a default export`)
  const hasHeader = /^(?:#!.*\n)?(?:\/\/|\/\*)/.test(text)
  if (!hasHeader && !path.endsWith('.test.ts')) found.push(`${path}: has no header comment`)
  const isTest = path.endsWith('.test.ts') || path.endsWith('.test.tsx')
  if (isTest && /from 'fast-check'/.test(code)) found.push(`${path}: takes fast-check unseeded`)
  if (isTest && /\btest\.only\(/.test(code)) found.push(`${path}: runs only a part of itself`)
  if (isTest && !/^test\.run\(\)|^\w+\.run\(\)/m.test(code)) found.push(`${path}: runs no suite`)
  return found
}

/** The Clerk and the dashboard's batches work below `callJson`. Commands sleep only to poll. */
function copyFindings({ path, text }: Source): readonly string[] {
  if (/^(?:test\/|server\/client\/|dashboard\/model\/host-batches)/.test(path)) return []
  if (/\bcallNode\(|\.exchange\(/.test(text) && /\b(?:jsonOf|JSON\.parse)\(/.test(text))
    return [`${path}: parses a response itself: use callJson`]
  const sleeps =
    /^ops\/(?:shardctl|procedures\/recovery)\//.test(path) && /\bawait sleep\(/.test(text)
  return sleeps ? [`${path}: has a polling loop of its own: use poll`] : []
}

/** Every suite is run: test/run.ts takes all `*.test.ts` below test/, so nothing else may be one. */
function runFindings({ path, text }: Source, testRun: string): readonly string[] {
  const isTest = /\.test\.tsx?$/.test(path)
  const isRun = /^\w+\.run\(\)/m.test(text)
  if (isRun && /from 'uvu'/.test(text) && !isTest)
    return [`${path}: has a suite but is not called *.test.ts: not run`]
  if (isTest && !path.startsWith('test/')) return [`${path}: is not below test/: not run`]
  if (isTest && !/\.test\\\.tsx\?\$|TEST_FILE/.test(testRun)) return [`${path}: run.ts misses it`]
  return []
}

/** Comments become spaces; line numbers stay. Good enough for code in the house style. */
function withoutComments(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, comment => comment.replace(/[^\n]/g, ' '))
    .replace(/(^|[^:'"`])\/\/.*$/gm, '$1')
}

/** All TypeScript files of the project, paths relative to its folder. */
export function projectSources(folder: string): readonly Source[] {
  return ROOTS.map(root => join(folder, root))
    .filter(root => existsSync(root))
    .flatMap(filesBelow)
    .filter(path => /\.tsx?$/.test(path))
    .sort()
    .map(path => ({ path: relative(folder, path), text: readFileSync(path, 'utf8') }))
}

function filesBelow(folder: string): readonly string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const path = join(folder, entry.name)
    return entry.isDirectory() ? filesBelow(path) : [path]
  })
}

function main(): void {
  const folder = resolve(import.meta.dirname, '../../..')
  const sources = projectSources(folder)
  const testRun = sources.find(({ path }) => path === 'test/run.ts')?.text ?? ''
  const gone = LISTED.filter(path => !existsSync(join(folder, path)))
  const found = [
    ...findings(sources, testRun),
    ...gone.map(path => `${path}: does not exist, but test/support/runner/tiers.ts lists it`),
  ]
  for (const line of found) console.log(line)
  console.log(`tidy: ${sources.length} files, ${found.length} findings`)
  process.exitCode = found.length === 0 ? 0 : 1
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) main()
