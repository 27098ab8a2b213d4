// The Python and Go packages: their own tests, their linters, and their pages of the manual as typed.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { GO_MODULE, isInstalled, PYTHON_PACKAGE, shell } from '../../support/languages.ts'
import { loopbackCertificate } from '../../support/network/tls-files.ts'
import { isFullSize } from '../../support/size.ts'

const test = suite('the Python and Go packages')
const folder = mkdtempSync(join(tmpdir(), 'packages-'))
symlinkSync(join(ROOT, 'ops/shardglass.sh'), join(folder, 'shardglass'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

const read = path => readFileSync(join(ROOT, path), 'utf8')

/** A page's shell commands without its exports, its examples, and its code that starts a cluster. */
function pageOf(language) {
  const blocks = tag =>
    [
      ...read(`docs/develop/${language}.md`).matchAll(RegExp(`^\`{3}${tag}\n(.*?)^\`{3}`, 'gms')),
    ].map(([, code]) => code)
  const install = blocks('sh')[0].replace(/^export .*\n/gm, '')
  return { install, examples: blocks(language).slice(0, -1), setUp: blocks(language).at(-1) }
}

async function withCluster(work) {
  const cluster = await DevCluster.start({ groups: 1 })
  try {
    return await work({
      SHARDGLASS_URL: cluster.access.url,
      SHARDGLASS_TOKEN: cluster.access.token,
    })
  } finally {
    await cluster.stop()
  }
}

/** An example's comments say what it prints. */
function assertPrinted(output, examples) {
  const promised = [...examples.join('').matchAll(/print.*\) +(?:#|\/\/) (.*)/gi)]
  assert.ok(promised.length >= 6)
  const missing = promised.filter(([, line]) => !output.split('\n').includes(line))
  assert.equal(missing, [], output)
}

test('each package passes its own tests against shardglass dev', async () => {
  if (!isInstalled('python3') || !isInstalled('go')) return
  const variables = { PATH: `${folder}:${process.env.PATH}` }
  // Both run at once, since they mostly wait for the renewals of a lock.
  const [python, go] = await Promise.all([
    shell('python3 -m unittest -v', PYTHON_PACKAGE, variables),
    shell('go test -v -vet=off -timeout=5m', GO_MODULE, variables),
  ])
  assert.match(python, /^Ran 24 tests.*\n\nOK$/m)
  assert.is(go.match(/^--- PASS/gm).length, 20, go)
  assert.ok(read('ops/clients/python/test_shardglass.py').includes(pageOf('python').setUp))
  assert.ok(read('ops/clients/go/shardglass_test.go').includes(pageOf('go').setUp))
})

for (const [program, script, cwd] of [
  ['ruff', 'ruff check --no-cache . && ruff format --no-cache --diff .', PYTHON_PACKAGE],
  ['mypy', `mypy --cache-dir ${join(folder, 'mypy')}`, PYTHON_PACKAGE],
  ['go', 'go vet ./... && ! gofmt -l . | grep .', GO_MODULE],
]) {
  test(`the package passes ${script.split(' ', 2).join(' ')}`, async () => {
    if (isInstalled(program)) await shell(script, cwd)
  })
}

test("pip installs the package without an index, and the page's examples print what they say", async () => {
  if (!isInstalled('python3')) return
  const { install, examples } = pageOf('python')
  await shell(install, ROOT, { HOME: folder })
  writeFileSync(join(folder, 'page.py'), examples.join('\n'))
  assertPrinted(
    await withCluster(access => shell('venv/bin/python page.py', folder, access)),
    examples,
  )
  const shown = await shell('venv/bin/pip show --files shardglass', folder)
  assert.match(shown, `Version: ${JSON.parse(read('package.json')).version}\n`)
  assert.match(shown, 'shardglass/py.typed')
})

if (isFullSize) {
  test('pip installs the package from its source archive, and as editable', async () => {
    if (!isInstalled('python3')) return
    const build = `import build_backend; print(build_backend.build_sdist("${folder}"))`
    const archive = (await shell(`python3 -c '${build}'`, PYTHON_PACKAGE)).trim()
    const where = 'venv/bin/python -c "import shardglass; print(shardglass.__file__)"'
    const pip = 'venv/bin/pip install -q --no-cache-dir --force-reinstall'
    assert.match(await shell(`${pip} ${archive}; ${where}`, folder), 'site-packages')
    assert.match(await shell(`${pip} -e ${PYTHON_PACKAGE}; ${where}`, folder), PYTHON_PACKAGE)
  })
}

test("a Go module takes the package by a replace, and the page's examples print what they say", async () => {
  if (!isInstalled('go')) return
  const { install, examples } = pageOf('go')
  const [program, ...bodies] = examples
  const app = join(folder, 'app')
  mkdirSync(join(app, 'more'), { recursive: true })
  writeFileSync(join(app, 'main.go'), program)
  // A watch runs until its context ends, which here is when it has printed what its comment says.
  const functions = bodies.map(body => {
    const line = JSON.stringify(`${/\) \/\/ (.*)/.exec(body)?.[1]}\n`)
    const ending = body.replace(
      /fmt.Println(\(.*\)) \/\//,
      `$& \nif fmt.Sprintln$1 == ${line} { stop() } //`,
    )
    return `func(ctx context.Context, stop func()) error {\n${ending}},\n`
  })
  const more = `package main
    import ("context"; "errors"; "fmt"; "log"; "shardglass"; "time")
    func main() {
      for _, example := range []func(context.Context, func()) error{${functions.join('')}} {
        ctx, stop := context.WithTimeout(context.Background(), time.Minute)
        if err := example(ctx, stop); err != nil && !errors.Is(err, context.Canceled) { log.Fatal(err) }
      }
    }`
  writeFileSync(join(app, 'more/main.go'), more)
  const script = `${install} go run . && go mod vendor && go run ./more`
  const output = await withCluster(access => shell(script, app, { ...access, CLONE: ROOT }))
  assertPrinted(output, examples)
})

test('both packages trust the CA of SSL_CERT_FILE, and keep their connection', async () => {
  if (!['python3', 'go'].every(isInstalled)) return
  const ca = createCa()
  const node = createServer(loopbackCertificate(ca), (request, response) => {
    const isGet = request.method === 'GET'
    response.writeHead(isGet ? 200 : 204, { etag: '"1"' }).end(isGet ? 'blue' : '')
  })
  let connections = 0
  await once(node.on('secureConnection', () => connections++).listen(0, '127.0.0.1'), 'listening')
  writeFileSync(join(folder, 'ca.pem'), ca.cert)
  const variables = {
    ...{ SHARDGLASS_URL: `https://127.0.0.1:${node.address().port}`, SHARDGLASS_TOKEN: 't' },
    ...{ SSL_CERT_FILE: join(folder, 'ca.pem'), PYTHONPATH: PYTHON_PACKAGE },
  }
  // A context without the default CAs stands for LibreSSL, which does not read the variable.
  const libreSsl = 'import ssl; ssl.SSLContext.set_default_verify_paths = lambda _: None'
  const python = `python3 -c '${libreSsl}; from shardglass import *; [print(get("a").decode()) for _ in range(20)]'`
  try {
    assert.is((await shell(python, folder, variables)).match(/^blue$/gm).length, 20)
    assert.ok(connections < 10, `${connections} connections`)
    assert.match(await shell('go run -mod=mod .', join(folder, 'app'), variables), /^blue$/m)
  } finally {
    node.close()
  }
})

test.run()
