// Bodies that a write would ignore, and entity tags as proxies rewrite them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveApi } from '../../../support/http/live-api.ts'
import { prepare } from '../../../support/prepare.ts'

const test = suite('requests that mean more than they would get')
let api: LiveApi

prepare(test, async () => {
  api = await LiveApi.start()
})
test.after(() => api?.stop())

/** Writes that document no body: it is internal, or they change nothing. */
const EXEMPT = ['/v1/tokens/sync', '/v1/tokens/export']

test('every write without a documented body refuses one that asks for a dry run', async () => {
  const { shardmasters, token, url } = api.cluster.access
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  let checked = 0
  for (const node of [url, shardmasters[0]]) {
    const { paths } = await (await fetch(`${node}/openapi.json`)).json()
    for (const [path, operations] of Object.entries(paths)) {
      for (const [name, { requestBody }] of Object.entries(operations)) {
        if (!['put', 'post', 'delete'].includes(name) || requestBody || EXEMPT.includes(path))
          continue
        const isKeyInQuery = /^\/v1\/(kv|touch|locks)$/.test(path)
        const target = path.replace('{key}', 'k') + (isKeyInQuery ? '?key=k' : '')
        const request = { method: name.toUpperCase(), headers, body: '{"dryRun":true}' }
        const { detail } = await (await fetch(node + target, request)).json()
        assert.match(String(detail), /takes no body|exceeds 0 bytes/, `${name} ${path}: ${detail}`)
        checked += 1
      }
    }
  }
  assert.ok(checked >= 20, String(checked))
})

test('a delete by prefix refuses any content, and takes what libraries send for none', async () => {
  const remove = body => api.send('DELETE /v1/keys?prefix=log/', { body })
  await api.clerk.put('log/1', 'x')
  for (const body of ['{"dryRun":true}', '{"keys":["log/2"]}', 'before=log/0', '["log/2"]']) {
    assert.is((await remove(body)).status, 400, body)
  }
  assert.ok(await api.clerk.get('log/1'))
  for (const body of [undefined, '', '{}', '{ }\r\n', 'null', '[]', '""']) {
    await api.clerk.put('log/1', 'x')
    assert.is((await remove(body)).json.deleted, 1, body)
  }
})

test('other writes refuse only a body that names a parameter which the URL lacks', async () => {
  for (const [line, body, status] of [
    ['POST /v1/drain/undo', '{"reason":"done"}', 200],
    ['POST /v1/drain/undo', 'dry_run=1', 400],
    ['POST /v1/leader/step-down', '{"to": 2}', 400],
  ]) {
    assert.is((await api.send(line, { body })).status, status, `${line} ${body}`)
  }
})

test('a tag with the suffix of a compressing proxy works in every condition', async () => {
  const suffixed = ['-gzip"', '-br"', '-zstd"', '--gzip"', '-gzip-br"', '"-gzip']
  for (const suffix of suffixed) {
    const tagOf = ({ etag }) => etag.slice(0, -1) + suffix
    const statusOf = async (line, options) => (await api.send(line, options)).status
    const tag = tagOf(await api.send('PUT /v1/kv/tagged', { body: 'a' }))
    const lock = tagOf(await api.send('POST /v1/locks/job?ttl=600'))
    const statuses = [
      await statusOf('GET /v1/kv/tagged', { 'if-none-match': `"0", W/${tag}` }),
      await statusOf('GET /v1/kv/tagged?wait=10ms', { 'if-none-match': tag }),
      await statusOf('GET /v1/kv/absent?wait=10ms', { 'if-none-match': `"0${suffix}` }),
      await statusOf('GET /v1/kv/tagged', { 'if-match': tag }),
      await statusOf('PUT /v1/kv/tagged', { 'if-match': tag, body: 'b' }),
      await statusOf('PUT /v1/kv/tagged', { 'if-match': tag, body: 'c' }),
      await statusOf('PUT /v1/locks/job?ttl=600', { 'if-match': lock }),
      await statusOf('DELETE /v1/locks/job', { 'if-match': lock }),
    ]
    assert.equal(statuses, [304, 304, 304, 200, 204, 412, 200, 204], suffix)
  }
  assert.is((await api.send('PUT /v1/kv/tagged', { 'if-match': '"1-2"' })).status, 400)
})

test.run()
