import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TOOLS } from '../lab/tools.ts'

const test = suite('the manual')
const ROOT = resolve(import.meta.dirname, '../..')
const PAGES = ['.', 'docs', 'ops'].flatMap(folder =>
  readdirSync(resolve(ROOT, folder), { recursive: folder === 'docs' })
    .filter(name => name.endsWith('.md'))
    .map(name => resolve(ROOT, folder, name)),
)

const matches = (page, pattern) =>
  [...readFileSync(page, 'utf8').matchAll(pattern)].map(match => match[1])

function assertEach(pattern, holds) {
  const found = PAGES.flatMap(page => matches(page, pattern).map(text => [text, page]))
  assert.ok(found.length > 0)
  assert.equal(
    found.filter(([text, page]) => !holds(text, page)),
    [],
  )
}

test('every link leads to a file and a heading', () => {
  const anchorOf = heading =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-')
  assertEach(/\]\((?!https?:)([^)\s]+)\)/g, (link, page) => {
    const [path, anchor] = link.split('#')
    const target = path === '' ? page : resolve(dirname(page), path)
    if (!existsSync(target)) return false
    return (
      anchor === undefined ||
      matches(target, /^#+ (.*)/gm)
        .map(anchorOf)
        .includes(anchor)
    )
  })
})

test('every source path that it names exists', () => {
  assertEach(/`([\w-]+\/[\w/.-]+\.(?:tsx?|sh))`/g, path =>
    ['.', 'server'].some(folder => existsSync(resolve(ROOT, folder, path))),
  )
})

test('every npm script and lab tool that it names exists', () => {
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
