// Every command that an advice names leads to the page or preview that does the same, or is known to
// need a shell. The list of advice is read from the source, so that a new one cannot be forgotten.

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { TrieRouter } from 'hono/router/trie-router'
import { suite } from 'uvu'
import { parseChange } from '../../dashboard/model/change-form.ts'
import { parseAction } from '../../dashboard/model/fleet-form.ts'
import { linksOf, remediesIn } from '../../dashboard/model/remedies.ts'
import { PAGES } from '../../dashboard/pages.ts'
import { routeOf } from '../../dashboard/routes/context.ts'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { ROOT } from '../support/cluster/child.ts'

const test = suite('remedies')
/** Findings and notes, the reasons of the controller and the balancer, and a recovery's texts. */
const SOURCES = [
  'ops/monitoring/{alerts,health}/**/*.ts',
  'ops/cluster-state/disk-text.ts',
  'ops/procedures/recovery/*.ts',
  'server/shardmaster/fleet/{admission,controller*}.ts',
  'server/shardmaster/balancer/*.ts',
]
/** The dashboard has no page or form for these. `health` is run for the view of another machine. */
const SHELL_ONLY =
  /^shardctl (backup (FILE|--follow|schedule)|restore|abandon|health|machine override|limit (list|set\.))/

/** Each command with the words after it, and 1 in the place of each variable. */
function mentions(): readonly string[] {
  return globSync(SOURCES, { cwd: ROOT }).flatMap(path => {
    const code = readFileSync(join(ROOT, path), 'utf8')
      .replace(/^\s*(\/\/|\/?\*).*/gm, '')
      .replace(/limit set \$\{kind\}/, 'limit set keyspace')
      .replace(/\{\{.*?\}\}|\$\{[^}`]*\}/g, '1')
    return code.match(/shardctl (?:(?!shardctl)[^'"`\n])+/g) ?? []
  })
}

const hrefsIn = (advice: string): string[] => remediesIn(advice).map(({ href }) => href)

test('every command in an advice has a link, unless it needs a shell', () => {
  const all = mentions()
  assert.ok(all.length > 100, `${all.length}`)
  const unlinked = all.filter(text => hrefsIn(text).length === 0)
  assert.deepEqual(
    unlinked.filter(text => !SHELL_ONLY.test(text)),
    [],
  )
})

test('an alert that advises a change of the cluster without a command links to it too', () => {
  const places = [
    [/move shards|add a group/i, '/reconfigure'],
    [/decommission (its|the) machine/, '/machines'],
  ] as const
  const missing = ALERTS.flatMap(({ name, action, managedAction = '', page }) => {
    const advice = `${action} ${managedAction}`
    const hrefs = linksOf({ condition: name, action: advice, href: page }).map(({ href }) => href)
    return places.some(([words, href]) => words.test(advice) && !hrefs.includes(href)) ? name : []
  })
  assert.deepEqual(missing, [])
})

test('every such link leads to a page, and asks a preview for what it understands', () => {
  const router = new TrieRouter()
  for (const page of PAGES) router.add('GET', routeOf(page.path, page.patterns), page)
  const parsers = { '/reconfigure/machines': parseAction, '/reconfigure/plan': parseChange }
  for (const href of mentions().flatMap(hrefsIn)) {
    const { pathname, searchParams } = new URL(href, 'http://dashboard.invalid')
    assert.ok(router.match('GET', pathname)[0].length > 0, href)
    assert.notEqual(typeof parsers[pathname]?.(searchParams), 'string', href)
  }
})

test("a link carries the command's arguments, and no word of the sentence", () => {
  const fleet = '/reconfigure/machines?op='
  for (const [advice, ...hrefs] of [
    ['If the disks are lost, run shardctl recover 12.', '/groups/12/recovery'],
    ['run shardctl recover again for a new preview.', '/groups/all/recovery'],
    [
      'run shardctl repair resume, and run shardctl machine decommission 10.0.0.1.',
      `${fleet}resume`,
      `${fleet}decommission&name=10.0.0.1`,
    ],
    ['add a machine and run shardctl machine decommission NAME', '/machines'],
    ['run shardctl machine readmit m1 to let it join', `${fleet}readmit&name=m1`],
    [
      'shardctl group grow, or shardctl group grow --undo to',
      `${fleet}grow`,
      `${fleet}grow&to=off`,
    ],
    ['or run shardctl cancel --to 3.', '/reconfigure/plan?op=cancel&gid=3'],
    ['run shardctl balance --by load --pin.', '/reconfigure/plan?op=balance&by=load&pin=yes'],
    ['shardctl clients shop.web shows its address', '/clients?token=shop.web'],
    ['See who holds them with shardctl clients; restart', '/clients'],
    ['Find it with shardctl top --shard 7; then', '/shards/7'],
  ])
    assert.deepEqual(hrefsIn(advice), hrefs, advice)
})

test.run()
