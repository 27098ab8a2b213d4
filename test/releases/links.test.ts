// Alert rules, findings and support reports of the last release stay in use after an upgrade, so
// what they link to must stay too.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../support/cluster/child.ts'
import { LAST_RELEASE, releaseRoot } from '../support/releases/releases.ts'

const test = suite('links of the last release')
const release = LAST_RELEASE
/** Only a refusal of `init`'s commands names it, and their package has the page. */
const INIT_PAGE = 'docs/operate/folders.md'
const entriesIn = root => readFileSync(join(root, 'ops/RUNBOOK.md'), 'utf8').match(/^### .*/gm)

/** The pages that a release's code names outside its comments. */
function pagesNamedBy(release) {
  const dist = join(releaseRoot(release), 'dist')
  return readdirSync(dist, { recursive: true })
    .filter(name => name.endsWith('.js'))
    .map(name => readFileSync(join(dist, name), 'utf8').replace(/^\s*(\/\/|\/?\*).*/gm, ''))
    .flatMap(code => code.match(/\b(?:docs|ops)\/[\w/-]+\.md\b/g) ?? [])
}

test(`the runbook has an entry for each alert of ${release}`, () => {
  const today = entriesIn(ROOT)
  assert.equal(
    entriesIn(releaseRoot(release)).filter(entry => !today.includes(entry)),
    [],
  )
})

test(`each page that a message of ${release} names exists`, () => {
  const pages = pagesNamedBy(release)
  assert.ok(pages.includes('ops/RUNBOOK.md'))
  assert.equal(
    pages.filter(page => page !== INIT_PAGE && !existsSync(join(ROOT, page))),
    [],
  )
})

test.run()
