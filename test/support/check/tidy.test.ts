import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { resultOf } from '../../run.ts'
import { OPS_ORDER, SERVER_ORDER } from './import-rules.ts'
import { lineSaverFindings } from './line-savers.ts'
import { findings, type Source } from './tidy.ts'

const test = suite('tidy')
const RUN = 'const TEST_FILE = 1'

function found(path: string, text: string): readonly string[] {
  const source: Source = { path, text: `// A header.\n${text}` }
  return findings([source], RUN)
}

test('a good file has no finding', () => {
  const text = "import { a } from './a.ts'\n\nexport function b() {\n  return a\n}\n"
  assert.equal(found('server/paxos/b.ts', text), [])
})

test('each kind of impurity in the core is found, and nowhere else', () => {
  const impure = [
    "import { x } from 'node:fs'",
    'const now = Date.now()',
    'const x = Math.random()',
    'setTimeout(() => 1, 2)',
    'export async function f() {}',
    'const y = await f()',
    'console.log(1)',
    'const env = process.env',
    'performance.now()',
  ]
  for (const line of impure) {
    assert.is(found('server/paxos/a.ts', `${line}\n`).length, 1, line)
    assert.is(found('server/replica/replica.ts', `${line}\n`).length, 1, line)
    assert.is(found('server/node/a.ts', `${line}\n`).length, 0, line)
  }
})

test('a copy of callJson or of poll is found', () => {
  for (const text of ['jsonOf((await callNode(url, call)).body)', 'while (x) await sleep(1)']) {
    assert.is(found('ops/shardctl/a.ts', `${text}\n`).length, 1, text)
    assert.is(found('server/client/a.ts', `${text}\n`).length, 0, text)
  }
})

test('a second way to replace a file, or a branch on a message, is found in the product', () => {
  for (const line of [
    'writeFileSync(draft, text); renameSync(draft, path)',
    "await open(draft, 'wx'); await rename(draft, path)",
    'if (error.message.includes(FULL)) retry()',
    'if (String(error).endsWith(FULL)) retry()',
    'if (FULL.test(reply.detail)) retry()',
    'if (reply.detail === FULL) retry()',
    "if (line.startsWith('Switch off')) warn()",
    "if (text === 'token rejected') warn()",
    'const FULL = /^disk is full/',
  ]) {
    assert.is(found('ops/cluster-state/a.ts', `${line}\n`).length, 1, line)
    assert.is(found('test/support/a.ts', `${line}\n`).length, 0, line)
  }
  assert.equal(found('ops/cluster-state/a.ts', "if (reason === 'timeout') renameSync(a, b)\n"), [])
})

test('a spread object literal and a destructured array literal are found, in tests too', () => {
  for (const code of [
    'f({ ...{ a, b }, c })',
    'f({\n  ...{\n    a: { b },\n  },\n})',
    'f({ ...({ a, b } as const), c })',
    'const [a, b] = [x, y]',
    'let [a, b]: [A, () => B] = [x[0], y]',
    'const [[a], b = 1] = [x.map(f), "]."] as const',
    'const [\n  a,\n  b,\n] =\n  [x, y]',
    'for (let [a, b] = [0, 1]; a < b; a += 1) f()',
    'f("https://host", "data/*"); const [a, b] = [x, y] /* both */',
  ]) {
    assert.is(found('ops/cluster-state/a.ts', `${code}\n`).length, 1, code)
    assert.is(found('test/support/a.ts', `${code}\n`).length, 1, code)
  }
})

test('other spreads and destructurings are allowed', () => {
  for (const code of [
    'f({ ...(isOn && { a }), ...(isOn ? { a } : {}), ...{ a, b }[key] })',
    'const [a, b] = [x, y].map(f)',
    'const [a, b] = [...all]\n  .sort()',
    'const [a, b] = await Promise.all([x, y])',
    'for (const [a, b] of [[x, y]]) c = [a, b]',
    ';[a, b] = [b, a]',
    'f("...{ a, b }") // const [a, b] = [x, y]',
  ]) {
    assert.equal(found('ops/cluster-state/a.ts', `${code}\n`), [], code)
  }
})

test('an older file may keep or lose its uses of these forms, but not gain one', () => {
  const withUses = count =>
    lineSaverFindings('a.ts', 'f({ ...{ a } })\n'.repeat(count), { 'a.ts': 2 })
  assert.equal([0, 1, 2].flatMap(withUses), [])
  assert.match(withUses(3).join(), /^a\.ts:1,2,3: .*3 uses, of which 2 may stay/)
})

test('words in comments and names are no impurity', () => {
  const text = '// await Date.now() and console\nstate.fetch.from = 1\nconst type = "await"\n'
  assert.equal(found('server/shardkv/a.ts', text), [])
})

test('every form of import is seen, and nothing else is taken for one', () => {
  const forms = [
    "import { b } from '../node/b.ts'",
    "import {\n  b,\n  type C,\n} from '../node/b.ts'",
    "import type { C } from '../node/b.ts'",
    "export { b } from '../node/b.ts'",
    "import '../node/b.ts'",
    "const b = () => import('../node/b.ts')",
  ]
  for (const form of forms) assert.is(found('server/client/a.ts', `${form}\n`).length, 1, form)
  const text = "export const place = new URL('../../package.json', base)\n"
  assert.equal(found('server/client/a.ts', text), [])
})

test('the import rules between folders are enforced', () => {
  const cases: readonly (readonly [string, string, number])[] = [
    ['server/paxos/a.ts', '../shardkv/b.ts', 1],
    ['server/shardkv/a.ts', '../paxos/b.ts', 0],
    ['server/shardkv/a.ts', '../node/b.ts', 1],
    ['server/client/a.ts', '../http/b.ts', 1],
    ['server/http/a.ts', '../../ops/b.ts', 1],
    ['ops/a.ts', '../server/http/b.ts', 0],
    ['ops/a.ts', '../test/b.ts', 1],
    ['ops/shardctl/a.ts', '../start.ts', 1],
    ['docs/examples/a.ts', '../../test/b.ts', 1],
    ['ops/start-shardkv.ts', './cluster-state/b.ts', 1],
    ['ops/start-shardkv.ts', './machine/local/setup.ts', 0],
    ['ops/machine/local/setup.ts', './ports.ts', 1],
    ['test/ops/a.ts', '../../ops/b.ts', 0],
  ]
  for (const [path, target, count] of cases) {
    assert.is(found(path, `import { b } from '${target}'\n`).length, count, `${path} ${target}`)
  }
})

for (const [root, order] of Object.entries({ server: SERVER_ORDER, ops: OPS_ORDER })) {
  test(`no folder of ${root}/ may import from a later one, not even a type`, () => {
    for (const [at, lower] of order.entries()) {
      for (const upper of order.slice(at + 1)) {
        const path = `${root}/${lower}/a.ts`
        const [first] = found(path, `import type { B } from '${relative(lower, upper)}/b.ts'\n`)
        assert.is(first, `${path}: may not import ${root}/${upper}/b.ts`)
      }
    }
  })
}

test('a file outside the ordered folders is found, even without imports', () => {
  assert.equal(found('server/runtime/new/a.ts', ''), [])
  for (const path of ['server/cache/a.ts', 'server/nodes/a.ts', 'server/a.ts']) {
    assert.match(found(path, '').join(), 'has no place in SERVER_ORDER')
  }
  assert.match(found('ops/cache/a.ts', '').join(), 'has no place in OPS_ORDER')
})

test("the dashboard's model imports no page, neither directly nor through a view", () => {
  const importing = (path, target) =>
    found(`dashboard/${path}`, `import type { B } from '${target}'\n`)
  for (const [path, target] of [
    ['model/a.ts', 'pages/groups.tsx'],
    ['model/a.ts', 'pages.ts'],
    ['model/a.ts', 'page.ts'],
    ['views/a.tsx', 'pages/groups.tsx'],
    ['recorder/a.ts', 'pages.ts'],
  ]) {
    assert.equal(importing(path, `../${target}`), [
      `dashboard/${path}: may not import dashboard/${target}`,
    ])
  }
  assert.equal(importing('model/a.ts', '../views/format.ts'), [])
  assert.equal(importing('pages/a.tsx', './groups.tsx'), [])
  assert.equal(importing('pages.ts', './pages/groups.tsx'), [])
})

test('ARCHITECTURE.md shows the orders that are checked', () => {
  const page = readFileSync(new URL('../../../ARCHITECTURE.md', import.meta.url), 'utf8')
  const names = new Set([...SERVER_ORDER, ...OPS_ORDER].flatMap(folder => folder.split('/')))
  assert.equal(/^base <[^`]*/m.exec(page)?.[0].match(/[\w-]+/g), [...names])
})

test('an import cycle is found, but a cycle of type imports is allowed', () => {
  const sources = (form: string): readonly Source[] => [
    { path: 'ops/a.ts', text: "// A.\nimport { b } from './b.ts'\n" },
    { path: 'ops/b.ts', text: "// B.\nimport {\n  type D,\n  c,\n} from './c.ts'\n" },
    { path: 'ops/c.ts', text: `// C.\n${form} from './a.ts'\n` },
  ]
  const found = findings(sources('import { a }'), RUN)
  assert.equal(found, ['ops/a.ts: in a ring of imports: ops/a.ts → ops/b.ts → ops/c.ts → ops/a.ts'])
  assert.equal(findings(sources('import type { A }'), RUN), [])
  assert.equal(findings(sources('import { type A, type B }'), RUN), [])
})

test('in dashboard/ a cycle of type imports is found too', () => {
  const sources = [
    { path: 'dashboard/a.ts', text: "// A.\nimport type { B } from './b.ts'\n" },
    { path: 'dashboard/b.ts', text: "// B.\nimport { type A } from './a.ts'\n" },
  ]
  assert.equal(findings(sources, RUN), [
    'dashboard/a.ts: in a ring of imports: dashboard/a.ts → dashboard/b.ts → dashboard/a.ts',
  ])
})

test('a library is imported only through its entry points', () => {
  const text = (file: string): string => `import { a } from '../server/storage/log/${file}.ts'\n`
  assert.equal(found('ops/a.ts', text('log-writer')), [])
  assert.is(found('ops/a.ts', text('segment')).length, 1)
  assert.equal(found('test/a.ts', text('segment')), [])
  assert.equal(found('server/storage/log/a.ts', "import { b } from './segment.ts'\n"), [])
})

test('a catch that does nothing and does not say why is found', () => {
  const silent = '{\n}'
  assert.is(found('ops/a.ts', `try {\n  go()\n} catch ${silent}\n`).length, 1)
  assert.is(found('ops/a.ts', `try {\n  go()\n} catch (error) ${silent}\n`).length, 1)
  assert.is(found('ops/a.ts', 'try {\n  go()\n} catch {\n  // it was gone already\n}\n').length, 0)
})

test('names, default exports and suites that nobody runs are found', () => {
  assert.is(found('ops/utils.ts', '').length, 1)
  assert.is(found('ops/fooBar.ts', '').length, 1)
  assert.is(found('ops/a.ts', 'export default 1\n').length, 1)
  assert.is(found('test/a.test.ts', "const test = suite('a')\n").length, 1)
  assert.is(found('test/a.test.ts', 'test.run()\n').length, 0)
  assert.is(
    found('test/a.ts', "import { suite } from 'uvu'\nsuite('a').run()\ntest.run()\n").length,
    1,
  )
  assert.is(found('test/a.ts', "import { suite } from 'uvu'\n").length, 0, 'run by its importers')
})

const PASSED = '\n  Total:     4\n  Passed:    4\n  Skipped:   0\n  Duration:  1ms\n'

test('the runner believes what uvu counted', () => {
  const fine = resultOf('a', PASSED, { code: 0, isTimedOut: false })
  assert.equal(fine, { passed: 4, failed: 0, skipped: [] })
  const two = resultOf('a', PASSED.replace('Passed:    4', 'Passed:    2'), {
    code: 1,
    isTimedOut: false,
  })
  assert.equal(two, { passed: 2, failed: 2, skipped: [] })
})

test('the runner counts a file that died, hung or tested nothing as failed', () => {
  assert.is(resultOf('a', PASSED, { code: 1, isTimedOut: false }).failed, 1)
  assert.is(resultOf('a', PASSED, { code: null, isTimedOut: true }).failed, 1)
  assert.is(resultOf('a', '', { code: 0, isTimedOut: false }).failed, 1)
})

test('the runner collects what was skipped, with the reason', () => {
  const skipped = PASSED.replace('Passed:    4', 'Passed:    3').replace(
    'Skipped:   0',
    'Skipped:   1',
  )
  const output = `SKIPPED: no strace here\n${skipped}`
  const result = resultOf('a', output, { code: 0, isTimedOut: false })
  assert.equal(result, {
    passed: 3,
    failed: 0,
    skipped: ['a: no strace here', 'a: 1 marked as skipped'],
  })
})

test('folders within the core are as pure as it is', () => {
  assert.match(found('server/shardkv/atomic/b.ts', 'const now = Date.now()').join(), 'wall clock')
})

test.run()
