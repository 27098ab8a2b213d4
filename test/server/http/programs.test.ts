// Programs as they come, with their defaults, at a node and behind proxies that have the least
// configuration: what they do works, or the answer says what to do.

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { ShardmasterNode } from '../../support/http/shardmaster-node.ts'
import { isInstalled, PROXIES, type WebProxy } from '../../support/http/web-proxies.ts'

const test = suite('programs')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-programs-'))
const proxies: WebProxy[] = []
const node = new KvNode()
const urls: string[] = []
let release = (): void => {}

/** Found in the path, or skipped by name. */
const installed = Object.keys(PROXIES).filter(name =>
  has(name, name === 'nginx' ? '-v' : 'version'),
)

function has(program: string, option?: string): boolean {
  const isThere = isInstalled(program, option)
  if (!isThere) console.log(`SKIPPED: ${program} and a node: it is not installed`)
  return isThere
}

type Ended = { readonly code: number | null; readonly out: string; readonly errors: string }

function run(program: string, args: readonly string[]): Promise<Ended> {
  return new Promise((done, reject) => {
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], cwd: folder })
    const said = { out: '', errors: '' }
    child.stdout.setEncoding('latin1').on('data', chunk => {
      said.out += chunk
    })
    child.stderr.setEncoding('latin1').on('data', chunk => {
      said.errors += chunk
    })
    child.on('error', reject).on('close', code => done({ code, ...said }))
  })
}

/** A server that stays until the end of the file: with the proxies, too. */
test.before(async () => {
  await new Promise<void>((ready, reject) => {
    const until = new Promise<void>(done => {
      release = done
    })
    withServer(node.app, async ({ port }) => {
      urls.push(`http://127.0.0.1:${port}`)
      for (const name of installed) {
        const place = mkdtempSync(join(folder, name))
        const proxy = await PROXIES[name]!(place, port)
        proxies.push(proxy)
        urls.push(proxy.url)
      }
      ready()
      await until
    }).catch(reject)
  })
})

test.after(async () => {
  await Promise.all(proxies.map(proxy => proxy.stop()))
  release()
  rmSync(folder, { recursive: true })
})

const source = (name: string) => resolve(import.meta.dirname, '../../support/http', name)

if (has('java') && has('ecj', '-version')) {
  test("Java's client reads and writes", async () => {
    const compiled = await run('ecj', [
      '-proc:none',
      '--release',
      '11',
      '-d',
      folder,
      source('client.java'),
    ])
    assert.is(compiled.code, 0, compiled.errors)
    const { code, errors } = await run('java', ['-cp', folder, 'Client', TOKENS.writer, ...urls])
    assert.is(code, 0, errors)
  })
}

if (has('python3')) {
  test("Python's clients read and write", async () => {
    const { code, errors } = await run('python3', [source('client.py'), TOKENS.writer, ...urls])
    assert.is(code, 0, errors)
  })
}

const AUTH = ['-sS', '-H', `Authorization: Bearer ${TOKENS.writer}`]
const STATUS = ['-w', '%{http_code}']

if (has('curl')) {
  test('curl offers HTTP/2, sends files, and is told that a value has no parts', async () => {
    const file = join(folder, 'file.bin')
    const value = 'x'.repeat(1024 * 1024)
    writeFileSync(file, value)
    for (const url of urls) {
      const key = `${url}/v1/kv/file`
      const curl = async (...args: string[]) => {
        const { code, out, errors } = await run('curl', [...AUTH, ...STATUS, ...args])
        assert.is(code, 0, `${url} ${args.join(' ')}: ${errors}`)
        return out
      }
      assert.is(await curl('--http2', '-X', 'PUT', '--data-binary', 'x', key), '204')
      assert.is(await curl('--http2', key), 'x200')
      assert.is(await curl('--http2', '-T', file, key), '204')
      assert.is(await curl(key), `${value}200`)
      assert.is(await curl('-T', file, '-H', 'Transfer-Encoding: chunked', key), '204')
      for (const from of ['6', '-']) {
        const found = await curl('-C', from, '-T', file, key)
        assert.match(
          found,
          /Content-Range is not supported: send the whole.*400$/,
          `${url}: ${found}`,
        )
      }
      assert.is(await curl(key), `${value}200`, 'nothing of it was written')
      assert.is(await curl('-X', 'PUT', '-d', 'v', `${url}/v1/kv?key=a+b`), '204')
      assert.is(await curl(`${url}/v1/kv/a%20b`), 'v200')
    }
  })
}

test('a stream of configurations comes through at once', async () => {
  const masters = new ShardmasterNode()
  await withServer(masters.app, async ({ port }) => {
    const place = mkdtempSync(join(folder, 'stream'))
    for (const name of installed) {
      const proxy = await PROXIES[name]!(place, port)
      const control = new AbortController()
      const headers = { authorization: `Bearer ${TOKENS.reader}` }
      const path = '/v1/config/watch?after=0'
      const response = await fetch(proxy.url + path, { headers, signal: control.signal })
      assert.is(response.status, 200, name)
      const first = await response.body?.getReader().read()
      assert.match(Buffer.from(first?.value ?? '').toString(), /^retry: 1000/, name)
      control.abort()
      await proxy.stop()
    }
  })
})

test.run()
