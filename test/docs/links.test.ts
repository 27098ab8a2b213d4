import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readRunbook } from '../../dashboard/runbook-text.ts'
import { TOOLS } from '../lab/tools.ts'

const test = suite('the manual')
const ROOT = resolve(import.meta.dirname, '../..')
const PAGES = ['.', 'docs', 'ops'].flatMap(folder =>
  readdirSync(resolve(ROOT, folder), { recursive: folder === 'docs' })
    .filter(name => name.endsWith('.md'))
    .map(name => resolve(ROOT, folder, name)),
)

/** Everything else that can name a page: source, scripts, YAML, Grafana's JSON and the Procfiles. */
const SOURCES = [
  ...['server', 'ops', 'dashboard', 'grafana', 'docs/examples', '.ci'].flatMap(folder =>
    readdirSync(resolve(ROOT, folder), { recursive: true })
      .filter(name => /\.(?:tsx?|m?js|py|go|sh|ya?ml|json)$|^run$/.test(name))
      .map(name => resolve(ROOT, folder, name)),
  ),
  ...['Procfile', 'Procfile.observe', 'package.json'].map(name => resolve(ROOT, name)),
]

const matches = (page, pattern) =>
  [...readFileSync(page, 'utf8').matchAll(pattern)].map(match => match[1])

function assertEach(pattern, holds, files = PAGES) {
  const found = files.flatMap(page => matches(page, pattern).map(text => [text, page]))
  assert.ok(found.length > 0)
  assert.equal(
    found.filter(([text, page]) => !holds(text, page)),
    [],
  )
}

const anchorOf = heading =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')

/** A comment in a code block is not a heading. */
function anchorsOf(page) {
  const prose = readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '')
  return [...prose.matchAll(/^#+ (.*)/gm)].map(([, heading]) => anchorOf(heading))
}

/** `link` is relative to `folder`. One without a path leads into `page`. */
function resolves(link, folder, page) {
  const [path, anchor] = link.split('#')
  const target = path === '' ? page : resolve(folder, path)
  return existsSync(target) && (anchor === undefined || anchorsOf(target).includes(anchor))
}

test('every link leads to a file and a heading', () => {
  assertEach(/\]\((?!https?:)([^)\s]+)\)/g, (link, page) => resolves(link, dirname(page), page))
})

test('every page named in text, source or generated files exists, with its heading', () => {
  const named = /(?<![\w/.-])((?:docs|ops)\/[\w/.-]+\.md(?:#[\w-]+)?)/g
  assertEach(named, link => resolves(link, ROOT), PAGES)
  assertEach(named, link => resolves(link, ROOT), SOURCES)
})

test('source names a page by its path from the project root', () => {
  assertEach(/([\w/.-]+\.md)\b/g, path => existsSync(resolve(ROOT, path)), SOURCES)
})

// shardctl prints a finding's link with the file's path in place of the dashboard's. Findings and
// ops/alerts.yml derive their anchors from the same alert names.
test("every runbook link has its heading, on the dashboard and in the runbook's file", () => {
  const served = readRunbook()
  const written = anchorsOf(resolve(ROOT, 'ops/RUNBOOK.md'))
  const isHeading = anchor => served.includes(` id="${anchor}"`) && written.includes(anchor)
  assertEach(/\/runbook#([\w-]+)/g, isHeading, [...PAGES, ...SOURCES])
})

test('the index lists every page', () => {
  const index = resolve(ROOT, 'docs/README.md')
  const listed = matches(index, /\]\(([^)#]+)/g).map(path => resolve(ROOT, 'docs', path))
  assert.equal(
    PAGES.filter(page => ![index, ...listed].includes(page)),
    [],
  )
})

test('every source path that the docs name exists', () => {
  assertEach(/`([\w-]+\/[\w/.-]+\.(?:tsx?|sh))`/g, path =>
    ['.', 'server'].some(folder => existsSync(resolve(ROOT, folder, path))),
  )
})

test('every npm script and lab tool that the docs name exists', () => {
  const { scripts } = JSON.parse(readFileSync(resolve(ROOT, 'package.json'), 'utf8'))
  assertEach(/npm run ([a-z][\w-]*)/g, name => name in scripts)
  assertEach(/npm run lab -- ([a-z][\w-]*)/g, name => name in TOOLS)
})

test('the program of every lab tool exists', () => {
  const files = Object.values(TOOLS).map(([file]) => file)
  assert.equal(
    files.filter(file => !existsSync(resolve(ROOT, 'test/lab', file))),
    [],
  )
})

test.run()
