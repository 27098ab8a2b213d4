// A gRPC client on one HTTP/2 connection, light enough to be opened thousands of times.

import { once } from 'node:events'
import { connect } from 'node:http2'
import { createSecureContext } from 'node:tls'
import { METHODS } from '../../../server/etcd/methods.ts'
import { GrpcSplitter } from '../../../server/etcd/wire/grpc-splitter.ts'
import { UNBOUNDED } from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf, encodeGrpcMessage } from '../../../server/etcd/wire/protobuf.ts'

export type Login = { readonly url: string; readonly ca: string; readonly password: string }

/** As large as Go's client lets them grow. */
const WINDOW_BYTES = 16 * 1024 * 1024
const contexts = new Map()

export function messageOf(name: string, request: object): Buffer {
  return Buffer.concat(encodeGrpcMessage(methodOf(name).request, request))
}

export class Client {
  readonly session
  private readonly password: string

  constructor({ url, ca, password }: Login, windowBytes = WINDOW_BYTES) {
    const secureContext = contexts.getOrInsertComputed(ca, () => createSecureContext({ ca }))
    const settings = { initialWindowSize: windowBytes }
    this.password = password
    this.session = connect(url, { secureContext, settings, maxSessionMemory: 100_000 })
    this.session.on('error', () => {})
    this.session.once('connect', () => this.session.setLocalWindowSize(windowBytes))
  }

  /** Its `grpc-status` and `grpc-message` arrive in `stream.status`. */
  open(name: string, headers = {}) {
    const stream = this.session.request({
      ':method': 'POST',
      ':path': methodOf(name).path,
      'content-type': 'application/grpc',
      te: 'trailers',
      token: this.password,
      ...headers,
    })
    stream.on('error', () => {})
    for (const event of ['response', 'trailers'])
      stream.on(event, fields => (stream.status = fields))
    return stream
  }

  /** Resolves to '' or to the error, and drops the response. */
  async send(name: string, request: object | Buffer, headers = {}, onData = () => {}) {
    if (this.session.destroyed || this.session.closed) return 'connection closed'
    const stream = this.open(name, headers).on('data', onData)
    stream.end(Buffer.isBuffer(request) ? request : messageOf(name, request))
    await new Promise(resolve => stream.once('close', resolve))
    const { 'grpc-status': code, 'grpc-message': text } = stream.status ?? {}
    return code === '0' ? '' : (text ?? `reset ${stream.rstCode}`)
  }

  /** Rejects with the call's error. */
  async call(name: string, request: object, headers = {}) {
    let response = null
    const onData = decoder(name, message => (response = message))
    const error = await this.send(name, request, headers, onData)
    if (error !== '') throw new Error(`${name}: ${error}`)
    return response
  }

  /** Resolves to the stream once the watcher exists, or the stream has ended. */
  async watch(create_request: object) {
    const stream = this.open('Watch')
    stream.write(messageOf('Watch', { create_request }))
    await Promise.race([once(stream, 'data'), once(stream, 'close')]).catch(() => {})
    return stream
  }

  close(): void {
    this.session.destroy()
  }
}

/** Turns the chunks of a response into its messages. */
export function decoder(name: string, onMessage: (message) => void): (chunk: Buffer) => void {
  const splitter = new GrpcSplitter()
  const { response } = methodOf(name)
  const receiver = { onMessage: bytes => onMessage(decodeProtobuf(response, bytes, UNBOUNDED)) }
  return chunk => splitter.push(chunk, receiver)
}

function methodOf(name: string) {
  return METHODS.find(({ op }) => op === name)
}
