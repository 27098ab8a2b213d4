// A client of etcd's protocol for tests, built on the front's own descriptions of the messages.

import { Client, credentials, Metadata } from '@grpc/grpc-js'
import { METHODS } from '../../../server/etcd/methods.ts'
import { UNBOUNDED } from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf, encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { until } from '../until.ts'

/** Keys are byte strings, and values are Buffers. Methods go by their last name, such as `Range`. */
export class GrpcClient {
  readonly metadata = new Metadata()
  readonly channel: Client

  constructor(url: string, { secured = credentials.createInsecure(), options = {} } = {}) {
    const settings = {
      'grpc.max_receive_message_length': -1,
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_http_proxy': 0,
    }
    this.channel = new Client(new URL(url).host, secured, { ...settings, ...options })
  }

  /** Rejects with an error that has `code` and `details`. */
  call(name: string, request = {}, options = {}) {
    return new Promise((resolve, reject) => {
      const done = (error, response) => (error ? reject(error) : resolve(response))
      this.channel.makeUnaryRequest(...codecOf(name), request, this.metadata, options, done)
    })
  }

  put(key: string, value: string | Buffer, more = {}) {
    return this.call('Put', { key, value: Buffer.from(value), ...more })
  }

  /** Opens a stream, whose responses collect in `responses` unless it is paused. */
  stream(name: string) {
    const call = this.channel.makeBidiStreamRequest(...codecOf(name), this.metadata)
    const stream = {
      call,
      responses: [],
      /** The status that ended the stream. */
      error: null,
      events: () => stream.responses.flatMap(({ events }) => events),
      /** Sends a request, and resolves to the next response. */
      async ask(request) {
        const { length } = stream.responses
        call.write(request)
        await until('a response', () => stream.responses.length > length || stream.error !== null)
        return stream.responses[length]
      },
    }
    call.on('data', response => stream.responses.push(response))
    call.on('error', error => {
      stream.error = error
    })
    return stream
  }

  close(): void {
    this.channel.close()
  }
}

function codecOf(name: string) {
  const { path, request, response } = METHODS.find(method => method.path.endsWith(`/${name}`))
  const encode = message => encodeProtobuf(request, message)
  return [path, encode, bytes => decodeProtobuf(response, bytes, UNBOUNDED)] as const
}
