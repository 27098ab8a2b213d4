// A request that arrives while a response is unsent makes Node pause its parser. TLS then still
// delivers the records that it has read. Each server that parses HTTP/1.1 must take them.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { startFront } from '../../../server/etcd/front.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { GET, HEAD, moment } from '../../support/http/plain-requests.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { until } from '../../support/until.ts'

const test = suite('TLS under backpressure')
const host = '127.0.0.1'
const folder = mkdtempSync(join(tmpdir(), 'tls-'))
const ca = createCa()
const { options } = tlsFiles(folder, loopbackCertificate(ca), ca.cert)
const tls = await TlsContext.open(options, { isPeer: true, host })

test.after(() => rmSync(folder, { recursive: true }))

/** A connection that sends small records, so that one read holds several. */
async function open(port) {
  const socket = connect({ host, port, ca: ca.cert }).on('error', () => {})
  let received = ''
  socket.setEncoding('latin1').on('data', chunk => {
    received += chunk
  })
  await once(socket, 'secureConnect')
  socket.setMaxSendFragment(512)
  const statuses = () => received.match(/(?<=HTTP\/1.1 )\d+/g) ?? []
  /** Resolves to all statuses, once there are that many or the connection has closed. */
  const responses = async count => {
    await until('the responses have begun', () => socket.closed || statuses().length === count)
    return statuses()
  }
  return { socket, responses }
}

for (const isPlainServed of [true, false])
  test(`a node stores a large value behind a large response; fast path: ${isPlainServed}`, async () => {
    const node = new KvNode()
    const [first, second] = [0, 1].map(() => randomBytes(100_000).toString('hex'))
    // The padding puts the end of the head into a later record than the request before it.
    const head = `PUT /v1/kv/a ${HEAD}X-Padding: ${'x'.repeat(1_000)}\r\n`
    const put = value => `${head}Content-Length: ${value.length}\r\n\r\n${value}`
    const work = async ({ port }) => {
      const { socket, responses } = await open(port)
      socket.write(put(first))
      await responses(1)
      socket.write(GET + put(second))
      assert.equal(await responses(3), ['204', '200', '204'])
      assert.ok(String(node.backend.data.get('a').value) === second)
    }
    await withServer(node.app, work, { tls, isPlainServed })
  })

test("the front's gateway takes a large request behind a large response", async () => {
  const entry = { key: 'a', createRevision: 1, modRevision: 1, version: 1, lease: 0n }
  const entries = Array(12).fill({ ...entry, value: Buffer.alloc(2 ** 20) })
  const page = { revision: 1, entries, count: entries.length, next: null }
  const outcome = { type: 'txn', isMet: true, outcomes: [{ type: 'op', revision: 1, page }] }
  const link = async () => [{ type: 'done', revision: 1, isDeleting: false, outcome }]
  const address = { host, port: 0 }
  const log = assert.unreachable
  const front = await startFront({ address, tls, link, tokens: 'open', members: () => [], log })
  const body = JSON.stringify({ key: btoa('a'), range_end: btoa('z') }).padEnd(200_000)
  const range = `POST /v3/kv/range HTTP/1.1\r\nHost: ${host}\r\nContent-Length: ${body.length}\r\n\r\n${body}`
  try {
    const { socket, responses } = await open(front.port)
    socket.write(range)
    await once(socket, 'data')
    socket.pause().write(range)
    await moment()
    socket.resume()
    assert.equal(await responses(2), ['200', '200'])
  } finally {
    await front.stop()
  }
})

test.run()
