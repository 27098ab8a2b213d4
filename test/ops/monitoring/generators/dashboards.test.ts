import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PAGES } from '../../../../dashboard/pages.ts'
import { generatedFiles } from '../../../../ops/machine/local/generated.ts'
import { anchorOf } from '../../../../ops/monitoring/alerts/alert.ts'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { panelsOf } from '../../../../ops/monitoring/generators/board.ts'
import { BOARDS } from '../../../../ops/monitoring/generators/boards/all.ts'
import { CATALOG } from '../../../../server/telemetry/metrics/metric-catalog.ts'
import { type DashboardJson, expressionsOf, lint } from '../../../support/observe/dashboard-lint.ts'
import { displayOf, PANELS } from '../../../support/observe/grafana-display.ts'
import { familiesIn, unknownIn } from '../../../support/observe/known-series.ts'
import { TILES } from './tile-expectations.ts'

const test = suite('Grafana dashboards')
const ROOT = resolve(fileURLToPath(import.meta.url), '../../../../..')
const FOLDER = join(ROOT, 'grafana/dashboards')
const dashboards = readdirSync(FOLDER).map(
  file => JSON.parse(readFileSync(join(FOLDER, file), 'utf8')) as DashboardJson,
)

const anchors = ALERTS.map(({ name }) => anchorOf(name))

/** Whether the cluster's own dashboard has the page, and the runbook the entry. */
function isPage(path: string): boolean {
  const { pathname, hash } = new URL(path, 'http://pages')
  const templates = PAGES.map(page => new RegExp(`^${page.path.replace(/\{\w+\}/g, '[^/]+')}$`))
  const isThere = pathname === '/' || templates.some(template => template.test(pathname))
  return isThere && (hash === '' || anchors.includes(hash.slice(1)))
}

test('the files are what `npm run grafana` writes', () => {
  for (const [path, text] of generatedFiles()) {
    assert.is(readFileSync(join(ROOT, path), 'utf8'), text, `${path}: run npm run grafana`)
  }
  const files = readdirSync(FOLDER).map(file => `grafana/dashboards/${file}`)
  const made = [...generatedFiles().keys()].filter(path => path.startsWith('grafana/'))
  assert.equal(files.sort(), made.sort(), 'nothing else lies there')
})

test('ids, places, queries, variables and links are right', () => {
  assert.is(dashboards.length, 5)
  for (const dashboard of dashboards) assert.equal(lint(dashboard, isPage), [], dashboard.uid)
  const uids = dashboards.map(({ uid }) => uid)
  assert.is(new Set(uids).size, uids.length)
})

test('every expression is PromQL and names metrics and labels that exist', () => {
  const faults = dashboards
    .flatMap(dashboard => expressionsOf(dashboard))
    .flatMap(({ at, expr }) => unknownIn(expr).map(fault => `${at}: ${fault}`))
  assert.equal(faults, [])
})

test('each panel begins its description with a question that no other panel answers', () => {
  const questions = PANELS.filter(({ type }) => type !== 'row').map(({ title, description }) => {
    const question = /^\*\*([A-Z].+\?)\*\* ./.exec(description)?.[1]
    assert.ok(question, title)
    return question
  })
  assert.equal(questions, [...new Set(questions)])
})

// rules.test.ts checks the converse for alerts and the runbook: the panels that they name exist.
test('the runbook or the monitoring guide names each panel, and the guide names no other', () => {
  const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
  const runbook = read('ops/RUNBOOK.md')
  const table =
    /^\| question \| dashboard.*?\n\n/ms.exec(read('docs/on-call/observe.md'))?.[0] ?? ''
  const inGuide = [...table.matchAll(/"(.+?)"/g)].map(match => match[1])
  const titles = BOARDS.flatMap(panelsOf).map(({ title }) => title)
  const unused = titles.filter(title => !runbook.includes(`"${title}"`) && !inGuide.includes(title))
  assert.equal(unused, [])
  assert.equal(
    inGuide.filter(title => !titles.includes(title)),
    [],
  )
})

test('the first screen of the overview has the health tiles and what clients see', () => {
  const { panels } = dashboards.find(({ uid }) => uid === 'shardglass-overview')
  // A grid line is 38 px high.
  const first = panels.filter(({ type, gridPos: { y, h } }) => type !== 'row' && y + h <= 16)
  assert.equal(
    first.map(({ title }) => title).sort(),
    [...Object.keys(TILES), 'Request rate', 'Error rate', 'Request latency'].sort(),
  )
})

test('no legend shows ids in place of a name, and no top ten changes from step to step', () => {
  for (const { title, targets = [] } of PANELS) {
    for (const { legendFormat, expr } of targets) {
      assert.not.ok(
        /\{\{(replica|peer|process|probed_group)\}\}|role\}\} \{\{group/.test(legendFormat),
        title,
      )
      assert.is(expr.split('topk(').length, expr.split('@ end()').length, `${title}: use topOf`)
    }
  }
})

test('each board starts with the provisioned data source, and offers machines by name', () => {
  const provisioned = readFileSync(
    join(ROOT, 'grafana/provisioning/datasources/shardglass.yml'),
    'utf8',
  )
  for (const { templating } of dashboards) {
    const variable = name => templating.list.find(one => one.name === name)
    assert.match(provisioned, `uid: ${variable('datasource').current.value}\n`)
    const pattern = new RegExp(variable('machine').regex.slice(1, -1))
    for (const [instance, name, value, text] of [
      ['10.0.0.1:4201', 'kv1-m-1', '10.0.0.1', 'm-1'],
      ['[::1]:4101', 'shardmaster-m2', '[::1]', 'm2'],
      ['db', 'kv1a', 'db', undefined],
    ]) {
      const { groups } = pattern.exec(`{instance="${instance}", name="${name}"} 1 0`)
      assert.equal({ ...groups }, { value, text })
    }
  }
})

test('exemplars are asked for where the metric has them, and nowhere else', () => {
  for (const board of BOARDS) {
    for (const { expr, hasExemplars } of panelsOf(board).flatMap(({ queries }) => queries)) {
      if (!hasExemplars) continue
      const families = CATALOG.filter(({ name }) => familiesIn(expr).includes(name))
      assert.ok(
        families.every(family => family.hasExemplars),
        expr,
      )
    }
  }
  const asked = BOARDS.flatMap(panelsOf)
    .flatMap(({ queries }) => queries)
    .flatMap(({ expr, hasExemplars }) => (hasExemplars ? familiesIn(expr) : []))
  const missing = CATALOG.filter(({ name, hasExemplars }) => hasExemplars && !asked.includes(name))
  assert.equal(missing, [])
})

test('a title is a thing or a question, and ends in no full stop', () => {
  const titles = BOARDS.flatMap(panelsOf).map(({ title }) => title)
  assert.equal(
    titles.filter(title => !/^[A-Z].*[^.\s]$/.test(title)),
    [],
  )
})

test('the numbers of health say what is good and what is not', () => {
  const colorOf = (title, value) =>
    displayOf(
      PANELS.find(one => one.title === title),
      value,
    ).color
  const survived = 'Fault tolerance of the weakest group'
  assert.equal(
    [-1, 0, 1].map(value => colorOf(survived, value)),
    ['red', 'yellow', 'green'],
  )
  assert.equal(
    [0, 1, 2].map(value => colorOf('Replicas that are down', value)),
    ['green', 'yellow', 'red'],
  )
  assert.equal(
    [0, 1].map(value => colorOf('Groups without a leader', value)),
    ['green', 'red'],
  )
})

const ofType = (...types) => PANELS.filter(({ type }) => types.includes(type))

test('no tile is green without data', () => {
  for (const tile of ofType('stat')) {
    for (const value of [null, Number.NaN]) {
      const { text, color } = displayOf(tile, value)
      assert.ok(['gray', 'plain'].includes(color), `${tile.title}: ${color}`)
      assert.match(text, /^[a-z ]+$/, tile.title)
    }
  }
})

test('every tile has an expectation for the test against Prometheus', () => {
  assert.equal(
    ofType('stat')
      .map(({ title }) => title)
      .sort(),
    Object.keys(TILES).sort(),
  )
})

test('each state of a timeline has its own color, and an unknown state is gray', () => {
  for (const panel of ofType('state-timeline')) {
    const { words } = BOARDS.flatMap(panelsOf).find(({ title }) => title === panel.title)
    for (const [value, text, color] of words) assert.equal(displayOf(panel, value), { text, color })
    assert.is(new Set(words.map(([, , color]) => color)).size, words.length, panel.title)
    assert.is(displayOf(panel, 99).color, 'gray', panel.title)
  }
})

test('every legend has a placement, and no link or annotation is hidden in a menu', () => {
  for (const { title, options } of ofType('timeseries', 'state-timeline'))
    assert.is(options.legend.placement, 'bottom', title)
  assert.not.match(JSON.stringify(dashboards), 'inControlsMenu')
})

test('a series that is always zero is not in the legend, unless zero is bad news', () => {
  const hidesZeros = title =>
    PANELS.find(one => one.title === title).fieldConfig.overrides.some(
      ({ matcher, properties }) =>
        matcher.options.reducer === 'allIsZero' && properties[0].value.legend,
    )
  assert.equal(['Errors by code', 'Free disk space'].map(hidesZeros), [true, false])
})

test('the linter finds each kind of fault that it checks for', () => {
  const [sound] = dashboards
  const spoil = (change: (copy: Record<string, never>) => void): readonly string[] => {
    const copy = structuredClone(sound) as unknown as Record<string, never>
    change(copy)
    return lint(copy as unknown as DashboardJson, isPage)
  }
  const faults: readonly (readonly [RegExp, (copy: never) => void])[] = [
    [/panel id 2 twice/, ({ panels }: Loose) => (panels[2]!.id = 2)],
    [/lies on/, ({ panels }: Loose) => (panels[2]!.gridPos = panels[1]!.gridPos)],
    [/leaves the page/, ({ panels }: Loose) => (panels[1]!.gridPos.w = 25)],
    [/no description/, ({ panels }: Loose) => (panels[1]!.description = '')],
    [/no unit/, ({ panels }: Loose) => delete panels[1]!.fieldConfig.defaults.unit],
    [/query A twice/, ({ panels }: Loose) => panels[1]!.targets.push({ refId: 'A', expr: 'up' })],
    [/not the chosen data/, ({ panels }: Loose) => (panels[1]!.datasource = { uid: 'P1' })],
    [/no variable grp/, ({ panels }: Loose) => (panels[1]!.targets[0]!.expr = 'x{a="$grp"}')],
    [/variable spare is not/, (copy: Loose) => copy.templating.list.push({ name: 'spare' })],
    [/no such page/, ({ panels }: Loose) => (panels[1]!.links[0]!.url = `\${pages}/shard`)],
    [/does not go to/, ({ panels }: Loose) => (panels[1]!.links[0]!.url = 'http://a.example/')],
  ]
  for (const [expected, change] of faults) {
    assert.match(spoil(change as never).join('\n'), expected)
  }
  const unknown = ['no_such_metric', 'up{shard="1"}', 'sum by (nobody) (up)', 'rate(up[5m]']
  for (const expr of unknown) assert.is.not(unknownIn(expr).length, 0, expr)
})

type Loose = {
  panels: {
    id: number
    gridPos: { w: number }
    description: string
    datasource: { uid: string }
    fieldConfig: { defaults: { unit?: string } }
    targets: { refId: string; expr: string }[]
    links: { url: string }[]
  }[]
  templating: { list: { name: string }[] }
}

const QUERIES = BOARDS.flatMap(panelsOf).flatMap(({ title, kind, queries }) =>
  queries.map(query => ({ title, kind, ...query })),
)

test('no alert calls a process or a group by its role and ids', () => {
  const text = readFileSync(join(ROOT, 'ops/alerts.yml'), 'utf8')
  assert.equal(text.match(/^.*\$labels\.role }} {{ \$labels\.group.*$/gm), null)
})

test('a query combines the two copies of a service, or its legend tells them apart', () => {
  const isOfService = ({ on }) => on.includes('archive') || on.includes('dashboard')
  const names = CATALOG.filter(isOfService).map(({ name }) => name)
  const ofServices = QUERIES.filter(({ expr }) => familiesIn(expr).some(one => names.includes(one)))
  assert.ok(ofServices.length > 5)
  for (const { title, expr, legend } of ofServices)
    assert.ok(/{{(name|instance)}}/.test(legend) || /\b(sum|max|min)\b/.test(expr), title)
})

test('a panel blames the controller for being empty only if its series exist at rest', () => {
  const always = /^shardglass_(controller_|service_)/
  for (const { title, expr, emptyWhile } of QUERIES)
    if (emptyWhile?.includes('no controller'))
      assert.ok(
        familiesIn(expr).every(name => always.test(name)),
        title,
      )
})

test('certificates do not share an axis with their CA', () => {
  const expiries = QUERIES.filter(({ expr }) => expr.includes('tls_expiry'))
  assert.equal(
    expiries.map(({ title, expr }) => [title, /certificate="(\w+)"/.exec(expr)?.[1]]),
    [
      ['Certificate expiry', 'own'],
      ['CA expiry', 'ca'],
    ],
  )
})

test.run()
