// Sends damaged requests to the decoders and to a front. SEED=N draws others.

import { request as httpRequest } from 'node:http'
import { connect } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CODES } from '../../../server/etcd/errors.ts'
import { PING_MS } from '../../../server/etcd/grpc.ts'
import { METHODS } from '../../../server/etcd/methods.ts'
import { WireError } from '../../../server/etcd/wire/descriptor.ts'
import { decodeJson, encodeJson } from '../../../server/etcd/wire/json.ts'
import { JsonSplitter } from '../../../server/etcd/wire/json-splitter.ts'
import { REQUEST_BOUNDS } from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf, encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { mangled, mangledJson } from '../../support/etcd/mangle.ts'
import { methodOf } from '../../support/etcd/oracle/endpoint.ts'
import { Requests } from '../../support/etcd/oracle/requests.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'
import { READY_MS_MAX } from '../../support/until.ts'

const SEED = Number(process.env.SEED ?? 1)
/** A refusal by a fault, an overload or a timeout would have another code. */
const EXPECTED_CODES = [
  ...[0, CODES.invalidArgument, CODES.notFound, CODES.outOfRange],
  ...[CODES.failedPrecondition, CODES.unimplemented, CODES.unknown],
]
/** Its refusal shows that the watch stream has handled the requests before it. */
const LAST_WATCH = { create_request: { key: 'b', range_end: 'a' } }

/** These may rightly wait for ever. They get this long to refuse, and then a hang-up. */
const MAY_WAIT = /\/(Lock|Campaign|Observe)$/
const PATIENCE_MS = 50

const unchanged = bytes => bytes
const jsonOf = (descriptor, message) => [...encodeJson(descriptor, message)].join('')

/** Yields methods, each with a damaged request in both encodings. */
function* damaged(purpose: string, count: number) {
  const random = new Random(SEED, purpose)
  const draw = new Requests(random)
  const leader = () => ({ name: draw.key(), key: draw.key(), rev: 2n, lease: draw.lease() })
  const valid = [
    ['Range', () => draw.range()],
    ['Put', () => draw.put()],
    ['DeleteRange', () => draw.deletion()],
    ['Txn', () => draw.txn()],
    ['Txn', () => draw.txn()],
    ['Watch', () => ({ create_request: draw.watch() })],
    ['Watch', () => ({ cancel_request: { watch_id: 1n }, progress_request: {} })],
    ['Compact', () => ({ revision: draw.someRevision() })],
    ['LeaseGrant', () => ({ ID: draw.lease(), TTL: 600 })],
    ['LeaseKeepAlive', () => ({ ID: draw.lease() })],
    ['LeaseTimeToLive', () => ({ ID: draw.lease(), keys: true })],
    ['Lock', () => ({ name: draw.key(), lease: draw.lease() })],
    ['Unlock', () => ({ key: draw.key() })],
    ['Campaign', () => ({ name: draw.key(), lease: draw.lease(), value: draw.value() })],
    ['Proclaim', () => ({ leader: leader(), value: draw.value() })],
    ['Resign', () => ({ leader: leader() })],
    ['Leader', () => ({ name: draw.key() })],
    ['Observe', () => ({ name: draw.key() })],
  ]
  for (let index = 0; index < count; index++) {
    const [name, drawRequest] = random.pick(valid)
    const request = drawRequest()
    const own = methodOf(name)
    const method = random.chance(0.1) ? random.pick(METHODS) : own
    const binary = mangled(random, encodeProtobuf(own.request, request))
    const json = mangledJson(random, jsonOf(own.request, request))
    const about = `seed ${SEED}, input ${index}, ${method.path}`
    yield { random, method, binary, json, about }
  }
}

function decodedOrNull(decode, about: string) {
  try {
    return decode()
  } catch (error) {
    assert.instance(error, WireError, `${about}: ${error.stack}`)
    return null
  }
}

test('a decoder refuses damaged input, or reads a message that survives encoding', () => {
  const outcomes = new Set()
  for (const { method, binary, json, about } of damaged('decoders', sized(3_000, 100_000))) {
    const { request } = method
    const decoders = {
      protobuf: () => decodeProtobuf(request, binary, REQUEST_BOUNDS),
      json: () => decodeJson(request, String(json), REQUEST_BOUNDS),
    }
    for (const [name, decode] of Object.entries(decoders)) {
      const message = decodedOrNull(decode, about)
      outcomes.add(`${name} ${message === null}`)
      if (message === null) continue
      const again = decodeProtobuf(request, encodeProtobuf(request, message), REQUEST_BOUNDS)
      assert.is(jsonOf(request, again), jsonOf(request, message), about)
    }
  }
  assert.is(outcomes.size, 4)
})

test('the objects of a JSON stream do not depend on its chunks', () => {
  for (const { random, json, about } of damaged('splitter', sized(500, 20_000))) {
    const body = Buffer.concat([json, Buffer.from('\n'), json])
    const at = random.between(0, body.length)
    const [whole, split] = [[body], [body.subarray(0, at), body.subarray(at)]].map(chunks => {
      const splitter = new JsonSplitter()
      return decodedOrNull(() => chunks.flatMap(chunk => splitter.push(chunk)), about)
    })
    assert.equal(split, whole, about)
  }
})

function hangUpIfWaiting({ path }, resolve: (code: number) => void, hangUp: () => void): void {
  if (!MAY_WAIT.test(path)) return
  setTimeout(() => {
    resolve(0)
    hangUp()
  }, PATIENCE_MS)
}

/** Resolves to the status code; 0 for a stream that responds. */
function byGrpc({ channel }, method, bytes: Buffer): Promise<number> {
  const codec = [method.path, unchanged, unchanged]
  const options = { deadline: Date.now() + READY_MS_MAX }
  return new Promise(resolve => {
    if (method.type === 'unary') {
      const done = error => resolve(error?.code ?? 0)
      const call = channel.makeUnaryRequest(...codec, bytes, options, done)
      return hangUpIfWaiting(method, resolve, () => call.cancel())
    }
    const call = channel.makeBidiStreamRequest(...codec, options)
    hangUpIfWaiting(method, resolve, () => call.cancel())
    call.on('error', ({ code }) => resolve(code))
    call.on('data', () => {
      resolve(0)
      call.cancel()
    })
    call.write(bytes)
    call.end(encodeProtobuf(method.request, LAST_WATCH))
  })
}

function byGateway(url: string, method, bytes: Buffer): Promise<number> {
  const isStream = method.type === 'stream'
  const options = { method: 'POST' }
  return new Promise((resolve, reject) => {
    const onSilence = () => reject(new Error(`no response from ${method.path} to ${bytes}`))
    setTimeout(onSilence, READY_MS_MAX).unref()
    const posted = httpRequest(`${url}/v3/${method.jsonPaths[0]}`, options, async response => {
      let text = ''
      try {
        for await (const chunk of response) {
          text += chunk
          if (isStream && text.includes('\n')) break
        }
      } catch (error) {
        return reject(error)
      }
      const body = JSON.parse(text.split('\n')[0])
      resolve(body.code ?? body.error?.grpc_code ?? 0)
    })
    hangUpIfWaiting(method, resolve, () => posted.destroy())
    posted.on('error', reject).write(bytes)
    posted.end(isStream ? jsonOf(method.request, LAST_WATCH) : '')
  })
}

test('a front responds to every damaged request, and has no fault', async () => {
  const rig = await startFrontCluster()
  const codes = new Set()
  const inputs = damaged('front', sized(500, 15_000))
  const send = async () => {
    for (const { method, binary, json, about } of inputs) {
      const sent = [byGrpc(rig.etcd, method, binary), byGateway(rig.url, method, json)]
      for (const code of await Promise.all(sent)) {
        assert.ok(EXPECTED_CODES.includes(code), `${about}: ${code} ${JSON.stringify(rig.faults)}`)
        codes.add(code)
      }
    }
  }
  try {
    await Promise.all(Array.from({ length: 8 }, send))
    assert.ok(codes.has(0) && codes.has(CODES.invalidArgument))
    assert.equal(rig.faults, [])
  } finally {
    await rig.stop()
  }
})

function frame(type: number, flags: number, stream: number, payload = Buffer.alloc(0)): Buffer {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, stream])
  head.writeUIntBE(payload.length, 0, 3)
  return Buffer.concat([head, payload])
}

/** All that a client writes for one call: the preface, settings, literal headers, and the message. */
function http2Call(path: string, message: Buffer, type = 'application/grpc'): Buffer {
  const fields = { ':method': 'POST', ':scheme': 'http', ':path': path, ':authority': 'localhost' }
  const headers = Object.entries({ ...fields, 'content-type': type }).flatMap(([name, value]) => [
    0,
    name.length,
    ...Buffer.from(name),
    value.length,
    ...Buffer.from(value),
  ])
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    frame(4, 0, 0),
    frame(1, 4, 1, Buffer.from(headers)),
    frame(0, 1, 1, Buffer.concat([prefix, message])),
  ])
}

test('a front survives a call that it must refuse, but that its client has reset already', async () => {
  const rig = await startFrontCluster()
  const reset = frame(3, 0, 1, Buffer.from([0, 0, 0, 2]))
  try {
    for (const type of ['text/plain', 'application/grpc']) {
      const bytes = Buffer.concat([http2Call('/no/Method', Buffer.alloc(0), type), reset])
      const socket = connect(new URL(rig.url).port, '127.0.0.1').resume()
      await new Promise(closed => socket.on('error', closed).on('close', closed).end(bytes))
    }
    assert.ok((await rig.etcd.put('a', 'b')).header.revision > 1)
  } finally {
    await rig.stop()
  }
})

test('a front closes connections with damaged HTTP that their clients end, and serves on', async () => {
  const rig = await startFrontCluster()
  const inputs = damaged('sockets', sized(200, 4_000))
  const send = async () => {
    for (const { random, method, binary, json, about } of inputs) {
      const head = `POST /v3/${method.jsonPaths[0]} HTTP/1.1\r\nhost: localhost\r\n`
      const bytes = random.chance(0.5)
        ? Buffer.concat([Buffer.from(`${head}content-length: ${json.length}\r\n\r\n`), json])
        : http2Call(method.path, binary)
      const signal = AbortSignal.timeout(READY_MS_MAX)
      const socket = connect({ port: new URL(rig.url).port, host: '127.0.0.1', signal })
      socket.on('error', () => undefined).resume()
      await new Promise(closed => socket.on('close', closed).end(mangled(random, bytes)))
      assert.not(signal.aborted, `${about}: still open`)
    }
  }
  const { setInterval } = globalThis
  globalThis.setInterval = (run, ms, ...rest) => setInterval(run, ms === PING_MS ? 50 : ms, ...rest)
  try {
    await Promise.all(Array.from({ length: 16 }, send)).finally(() => {
      globalThis.setInterval = setInterval
    })
    assert.ok((await rig.etcd.put('a', 'b')).header.revision > 1)
    assert.equal(rig.faults, [])
  } finally {
    await rig.stop()
  }
})

test.run()
