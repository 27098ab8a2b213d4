// The Python and Go packages of the last release pass their own tests against today's servers.

import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SHARDGLASS } from '../../support/cluster/served.ts'
import { GO_MODULE, isInstalled, PYTHON_PACKAGE, shell } from '../../support/languages.ts'
import { unpack } from '../../support/releases/packed.ts'
import { LAST_RELEASE, releaseFile } from '../../support/releases/releases.ts'

const test = suite('packages of the last release')
const release = LAST_RELEASE
const TEST_COUNTS = { python: 24, go: 20 }

/** Prints one line for each public name, and for each parameter of a function with its position. */
const PYTHON_API = `python3 -c '
import inspect, shardglass
for name in shardglass.__all__:
    print(name)
    value = getattr(shardglass, name)
    for at, one in enumerate(inspect.signature(value).parameters.values() if inspect.isfunction(value) else []):
        print(name, one.name, "by name" if one.kind == one.KEYWORD_ONLY else at)'`
/** Prints the exported functions, types and fields, without comments and alignment. */
const GO_API = String.raw`go doc -all . | grep -E '^(func|type|var|const) |^\s[A-Z]' | sed -E 's|\s*//.*||; s/\s+/ /g'`

const folder = mkdtempSync(join(tmpdir(), 'packages-'))
const [python, go] = ['python', 'go'].map(name => join(folder, name))
unpack(releaseFile(release, 'packages'), folder)
symlinkSync(SHARDGLASS, join(folder, 'shardglass'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

test(`${release}: each package passes its own tests against today's shardglass dev`, async () => {
  if (!isInstalled('python3') || !isInstalled('go')) return
  const variables = { PATH: `${folder}:${process.env.PATH}` }
  const [ofPython, ofGo] = await Promise.all([
    shell('python3 -m unittest -v', python, variables),
    shell('go test -v -vet=off -timeout=5m', go, variables),
  ])
  assert.match(ofPython, RegExp(`^Ran ${TEST_COUNTS.python} tests.*\n\nOK$`, 'm'))
  assert.is(ofGo.match(/^--- PASS/gm).length, TEST_COUNTS.go, ofGo)
})

for (const [program, script, before, now] of [
  ['python3', PYTHON_API, python, PYTHON_PACKAGE],
  ['go', GO_API, go, GO_MODULE],
]) {
  test(`${release}: today's package for ${program} keeps every name and parameter`, async () => {
    if (!isInstalled(program)) return
    const [promised, offered] = await Promise.all(
      [before, now].map(async cwd => (await shell(script, cwd)).split('\n')),
    )
    assert.ok(promised.length > 30, promised.join('\n'))
    assert.equal(
      promised.filter(line => !offered.includes(line)),
      [],
    )
  })
}

test.run()
