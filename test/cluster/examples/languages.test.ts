// The Python and Go clients of the manual. Their own tests start `shardglass dev`.

import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../support/cluster/child.ts'

const test = suite('other languages')
const folder = mkdtempSync(join(tmpdir(), 'languages-'))
symlinkSync(join(ROOT, 'ops/shardglass.sh'), join(folder, 'shardglass'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

const env = {
  ...process.env,
  PATH: `${folder}:${process.env.PATH}`,
  no_proxy: '*',
  ...{ GOCACHE: join(folder, 'cache'), GOPATH: join(folder, 'path'), GOPROXY: 'off' },
}

for (const [language, [program, ...args], passed] of [
  ['python', ['python3', '-B', '-m', 'unittest', '-v'], /\bok$/gm],
  ['go', ['go', 'test', '-v', '-vet=off', '-timeout=3m'], /^--- PASS/gm],
]) {
  const cwd = join(ROOT, 'docs/examples', language)

  // Both run at once, since they mostly wait for the renewals of a lock.
  const ended = new Promise(done => {
    execFile(program, args, { cwd, env, timeout: 300_000 }, (...results) => done(results))
  })

  test(`the ${language} client passes its tests against shardglass dev`, async () => {
    const [error, stdout, stderr] = await ended
    if (error?.code === 'ENOENT') return console.log(`\nSKIPPED: ${program} is not installed`)
    const output = `${stdout}${stderr}`
    assert.is(error, null, output)
    assert.is(output.match(passed)?.length, 11, output)
  })

  test(`all code on the ${language} page is from those files`, () => {
    const flat = (text: string) => text.replace(/^[ \t]+/gm, '')
    const files = readdirSync(cwd).filter(name => /\.(?:py|go)$/.test(name))
    const source = flat(files.map(name => readFileSync(join(cwd, name), 'utf8')).join(''))
    const page = flat(readFileSync(join(ROOT, `docs/develop/${language}.md`), 'utf8'))
    const blocks = [...page.matchAll(/^```(?:python|go)\n(.*?)^```/gms)].map(([, code]) => code)
    assert.ok(blocks.length > 0)
    assert.equal(
      blocks.filter(code => !source.includes(code)),
      [],
    )
  })
}

test.run()
