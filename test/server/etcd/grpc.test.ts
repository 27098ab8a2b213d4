// The front's gRPC, as a plain HTTP/2 client sees it: framing, compression, statuses and the stop.

import { once } from 'node:events'
import { connect, constants } from 'node:http2'
import { deflateSync, gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CODES } from '../../../server/etcd/errors.ts'
import { GrpcSplitter, MESSAGE_BYTES_MAX } from '../../../server/etcd/wire/grpc-splitter.ts'
import { PUT_REQUEST } from '../../../server/etcd/wire/messages.ts'
import { encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { until } from '../../support/until.ts'

const test = suite("the front's gRPC")
const PUT = '/etcdserverpb.KV/Put'
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive'
let rig = null
let session = null

test.before(async () => {
  rig = await startFrontCluster()
  session = connect(rig.url)
})
test.after(() => {
  session.destroy()
  return rig.stop()
})
test.after.each(() => assert.equal(rig.faults, []))

const putOf = (key: string, value = Buffer.from('v')) => encodeProtobuf(PUT_REQUEST, { key, value })

function framed(message: Buffer, isCompressed = false, length = message.length): Buffer {
  const prefix = Buffer.from([Number(isCompressed), 0, 0, 0, 0])
  prefix.writeUInt32BE(length, 1)
  return Buffer.concat([prefix, message])
}

/** `status` resolves to the code, its text, and whether it came without a response before it. */
function open(path: string, headers = {}, on = session) {
  const usual = { ':method': 'POST', 'content-type': 'application/grpc' }
  const stream = on.request({ ':path': path, ...usual, ...headers }).resume()
  const status = new Promise((resolve, reject) => {
    for (const event of ['response', 'trailers'])
      stream.on(event, ({ 'grpc-status': code, 'grpc-message': text }) => {
        if (code !== undefined) resolve({ code: Number(code), text, isAlone: event === 'response' })
      })
    stream.on('error', reject)
  })
  return { stream, status }
}

function call(path: string, body: Buffer, headers = {}) {
  const { stream, status } = open(path, headers)
  stream.end(body)
  return status
}

test('the messages of a body do not depend on its chunks', () => {
  const messages = ['', 'a', 'bcdefgh', '', 'ij']
  const body = Buffer.concat(messages.map(text => framed(Buffer.from(text))))
  for (let size = 1; size <= body.length; size++) {
    const splitter = new GrpcSplitter()
    const read = []
    const receiver = { onMessage: message => read.push(String(message)) }
    for (let at = 0; at < body.length; at += size)
      splitter.push(body.subarray(at, at + size), receiver)
    assert.equal([read, splitter.pendingBytes], [messages, 0], `chunks of ${size}`)
  }
})

test('a success has trailers, and an error is one block of headers', async () => {
  assert.equal(await call(PUT, framed(putOf('a'))), { code: 0, text: undefined, isAlone: false })
  const text = 'etcdserver: key is not provided'
  assert.equal(await call(PUT, framed(putOf(''))), { code: 3, text, isAlone: true })
})

test('a request may be compressed with gzip or deflate', async () => {
  const value = Buffer.alloc(1_000_000, 'v')
  for (const [key, compress] of Object.entries({ gzip: gzipSync, deflate: deflateSync })) {
    const body = framed(compress(putOf(key, value)), true)
    assert.is((await call(PUT, body, { 'grpc-encoding': key })).code, 0)
    assert.ok((await rig.etcd.call('Range', { key })).kvs[0].value.equals(value))
  }
})

test('a body that is no message within the limit is refused, on a call and on a stream', async () => {
  const gzip = { 'grpc-encoding': 'gzip' }
  const cases = [
    [framed(Buffer.alloc(0), false, MESSAGE_BYTES_MAX + 1), {}, CODES.resourceExhausted],
    [framed(gzipSync(Buffer.alloc(MESSAGE_BYTES_MAX + 1)), true), gzip, CODES.resourceExhausted],
    [framed(Buffer.from('no gzip'), true), gzip, CODES.internal],
    [framed(Buffer.from('a'), true), {}, CODES.internal],
    [framed(Buffer.from('a'), true), { 'grpc-encoding': 'snappy' }, CODES.unimplemented],
    [framed(Buffer.from('a'), false, 2), {}, CODES.internal],
    [Buffer.alloc(3), {}, CODES.internal],
  ]
  for (const path of [PUT, KEEP_ALIVE])
    for (const [index, [body, headers, code]] of cases.entries())
      assert.is((await call(path, body, headers)).code, code, `${path}, case ${index}`)
})

test('a call with no message, or with two, does not run', async () => {
  const put = framed(putOf('twice'))
  for (const body of [Buffer.alloc(0), Buffer.concat([put, put])])
    assert.is((await call(PUT, body)).code, CODES.unimplemented)
  assert.is((await rig.etcd.call('Range', { key: 'twice' })).count, 0)
})

test('a call that its client resets before its end does not run', async () => {
  for (const code of [constants.NGHTTP2_CANCEL, constants.NGHTTP2_NO_ERROR]) {
    const { stream, status } = open(PUT)
    status.catch(() => null)
    await new Promise(resolve => stream.write(framed(putOf('reset')), resolve))
    // `close` would end the request first.
    stream.destroy(code === constants.NGHTTP2_CANCEL ? new Error('cancelled') : undefined)
  }
  await call(PUT, framed(putOf('later')))
  assert.is((await rig.etcd.call('Range', { key: 'reset' })).count, 0)
})

test('the front keeps the deadline of a client that does not', async () => {
  const unfinished = [PUT, KEEP_ALIVE].map(path => open(path, { 'grpc-timeout': '20m' }))
  for (const { stream, status } of unfinished) {
    assert.is((await status).code, CODES.deadlineExceeded)
    stream.end()
  }
})

test('a client may send a large value without awaiting an update of its windows', async () => {
  await call(PUT, framed(putOf('a')))
  assert.ok(session.remoteSettings.initialWindowSize > 1.5 * 2 ** 20)
  assert.ok(session.state.remoteWindowSize > 1.5 * 2 ** 20)
})

test('a stop sends GOAWAY, and ends the streams with a status', async () => {
  const front = await rig.addFront()
  const own = connect(front.url)
  const renewals = open(KEEP_ALIVE, {}, own)
  renewals.stream.write(framed(Buffer.alloc(0)))
  await once(renewals.stream, 'data')
  const goneAway = once(own, 'goaway')
  const stopped = front.stop()

  assert.is((await goneAway)[0], constants.NGHTTP2_NO_ERROR)
  assert.is((await renewals.status).text, 'etcdserver: server stopped')
  await stopped
  await until('the connection is closed', () => own.destroyed)
})

test.run()
