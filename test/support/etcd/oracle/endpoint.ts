// One server of etcd's protocol, reached by gRPC or through its JSON gateway.

import { Agent, request as httpRequest } from 'node:http'
import { METHODS } from '../../../../server/etcd/methods.ts'
import { encodeJson } from '../../../../server/etcd/wire/json.ts'
import { encodeProtobuf } from '../../../../server/etcd/wire/protobuf.ts'
import { GrpcClient } from '../grpc-client.ts'
import { decodeRaw, SHAPES } from './raw.ts'

export type Transport = 'grpc' | 'json'

export function methodOf(name: string) {
  return METHODS.find(({ path }) => path.endsWith(`/${name}`))
}

export class Endpoint {
  private readonly url: string
  private readonly grpc: GrpcClient
  private readonly agent = new Agent({ keepAlive: true })

  constructor(url: string) {
    this.url = url
    this.grpc = new GrpcClient(url)
  }

  /** Resolves to `{ status, body }` with gRPC's or HTTP's status. A keep-alive is a stream of one. */
  call(name: string, request: object, transport: Transport = 'grpc', signal?: AbortSignal) {
    return new Promise((resolve, reject) => {
      if (transport === 'grpc') {
        const done = (error, body) =>
          resolve(
            error ? { status: error.code, body: { error: error.details } } : { status: 0, body },
          )
        const call = this.grpc.channel.makeUnaryRequest(...codecOf(name), request, done)
        signal?.addEventListener('abort', () => call.cancel())
        return
      }
      const posted = this.post(name, request, async response => {
        const text = Buffer.concat(await response.toArray()).toString()
        const body = JSON.parse(text)
        // Debian builds etcd with a newer gateway, which does not repeat `message` as `error`.
        if (body.message !== undefined) body.error ??= body.message
        resolve({ status: response.statusCode, body })
      }).on('error', error => signal?.aborted || reject(error))
      signal?.addEventListener('abort', () => posted.destroy())
    })
  }

  /** Opens a stream. Through the gateway it takes one request, as etcd's is half duplex. */
  watch(transport: Transport, onResponse: (response: object) => void, name = 'Watch') {
    const onError = error => onResponse({ error: String(error) })
    if (transport === 'grpc') {
      const call = this.grpc.channel.makeBidiStreamRequest(...codecOf(name))
      call.on('data', onResponse).on('error', onError)
      const send = request => (name === 'Watch' ? call.write(request) : call.end(request))
      return { send, close: () => call.cancel() }
    }
    let posted = null
    const onHead = response => {
      let rest = ''
      response.setEncoding('utf8').on('error', onError)
      response.on('data', (text: string) => {
        const lines = (rest + text).split('\n')
        rest = lines.pop()
        for (const line of lines) onResponse(JSON.parse(line).result ?? { error: line })
      })
    }
    const send = request => {
      posted = this.post(name, request, onHead).on('error', onError)
    }
    return { send, close: () => posted?.destroy() }
  }

  close(): void {
    this.grpc.close()
    this.agent.destroy()
  }

  private post(name: string, request: object, onHead) {
    const method = methodOf(name)
    const options = { method: 'POST', agent: this.agent }
    const body = [...encodeJson(method.request, request)].join('')
    return httpRequest(`${this.url}/v3/${method.jsonPaths[0]}`, options, onHead).end(body)
  }
}

/** Requests may use the front's encoder: with a wrong field number, etcd would respond differently. */
function codecOf(name: string) {
  const { path, request } = methodOf(name)
  const encode = message => encodeProtobuf(request, message)
  return [path, encode, bytes => decodeRaw(SHAPES[name], bytes)] as const
}
