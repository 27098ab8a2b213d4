// The page of the runbook: where alerts and panels link to.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Missing, type PageContext } from '../../dashboard/page.ts'
import { runbook } from '../../dashboard/pages/runbook.tsx'
import { PAGES } from '../../dashboard/pages.ts'
import { blocksOf } from '../../dashboard/runbook-text.ts'
import { rendered } from '../../dashboard/views/html.ts'
import { anchorOf } from '../../ops/alerts/alert.ts'
import { ALERTS } from '../../ops/alerts/alert-rules.ts'

const test = suite('page of the runbook')
const nowhere = null as unknown as PageContext

test('alerts link to the runbook page, which has an anchor for each of them', async () => {
  assert.ok(PAGES.some(({ path }) => path === '/runbook'))
  const loaded = await runbook.load(nowhere)
  if (loaded instanceof Missing) throw new Error(loaded.text)
  const html = await rendered(loaded.view(nowhere, () => null))
  for (const { name } of ALERTS) assert.match(html, `<h3 id="${anchorOf(name)}">${name}</h3>`)
  assert.match(html, '<code>shardctl status</code>')
  assert.not.match(html, /\*\*|```|^#|^- /m)
})

test('headings, lists, code and their inline text are parsed into pieces', () => {
  const text = '## A & b\n\nSee `x < y`, **now**.\n\n- one\n- *two*\n\n```sh\nls  # all\n```\n'
  assert.equal(blocksOf(text), [
    { type: 'heading', level: 2, id: 'a-b', text: 'A & b' },
    {
      type: 'paragraph',
      spans: [
        { type: 'text', text: 'See ' },
        { type: 'code', text: 'x < y' },
        { type: 'text', text: ', ' },
        { type: 'bold', text: 'now' },
        { type: 'text', text: '.' },
      ],
    },
    { type: 'list', items: [[{ type: 'text', text: 'one' }], [{ type: 'em', text: 'two' }]] },
    { type: 'code', text: 'ls  # all' },
  ])
})

test.run()
