// The page of the runbook: where alerts and panels link to.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Missing, type PageContext } from '../../dashboard/page.ts'
import { runbook } from '../../dashboard/pages/runbook.tsx'
import { PAGES } from '../../dashboard/pages.ts'
import { htmlOf } from '../../dashboard/runbook-text.ts'
import { rendered } from '../../dashboard/views/html.ts'
import { anchorOf } from '../../ops/monitoring/alerts/alert.ts'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'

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

test('a heading has an anchor, a link names its page, and HTML stays text', () => {
  assert.is(htmlOf('## A & b'), '<h2 id="a-b">A &amp; b</h2>')
  assert.is(htmlOf('[*it*](../docs/a.md)'), '<p><em>it</em> (<code>docs/a.md</code>)</p>\n')
  assert.is(
    htmlOf('<script>a<b</script>\n\nsee <pre><i x="y"'),
    '<p>&lt;script&gt;a&lt;b&lt;/script&gt;</p>\n<p>see &lt;pre&gt;&lt;i x=&quot;y&quot;</p>\n',
  )
})

test.run()
