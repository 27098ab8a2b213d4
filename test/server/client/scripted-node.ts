// A node with scripted responses: a real HTTP server on a free port that records its requests.
// Tests read and write batches as JSON, whatever their wire encoding.

import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { ByteReader } from '../../../server/base/bytes.ts'
import {
  type BatchResult,
  COMPACT_BATCH_TYPE,
  encodeBatchResults,
  readBatchOps,
} from '../../../server/shardkv/wire/batch-form.ts'

export type Got = {
  readonly method: string
  readonly target: string
  readonly headers: IncomingMessage['headers']
  readonly body: string
}

/** `reset`: the connection is cut without an answer; `silence`: nothing ever comes. */
export type Said =
  | { readonly status: number; readonly headers?: Record<string, string>; readonly body?: string }
  | 'reset'
  | 'silence'

export type ScriptedNode = {
  readonly url: string
  readonly got: Got[]
  answer: (request: Got, count: number) => Said
  close(): Promise<void>
}

export async function scriptedNode(answer: ScriptedNode['answer']): Promise<ScriptedNode> {
  const got: Got[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', chunk => chunks.push(chunk))
    request.on('end', () => {
      const { method = '', url = '', headers } = request
      const body = Buffer.concat(chunks)
      const isCompact = headers['content-type'] === COMPACT_BATCH_TYPE
      const seen = {
        ...{ method, target: url, headers },
        body: isCompact ? opsAsJson(body) : body.toString(),
      }
      got.push(seen)
      const said = node.answer(seen, got.length)
      if (said === 'reset') request.socket.destroy()
      else if (said !== 'silence') {
        const isBatch = isCompact && said.status === 200
        const answer = isBatch ? compactResults(said.body ?? '') : said.body
        response.writeHead(said.status, said.headers).end(answer)
      }
    })
  })
  const url = await listening(server)
  const node: ScriptedNode = { url, got, answer, close: () => closed(server) }
  return node
}

function opsAsJson(body: Buffer): string {
  const ops = readBatchOps(new ByteReader(body)).map(({ name, key, write, condition }) => ({
    ...{ op: name, key: Buffer.from(key, 'latin1').toString() },
    ...(write !== null && 'value' in write && { value: Buffer.from(write.value).toString() }),
    ...(condition.type === 'ifVersion' && { version: condition.version }),
    ...(condition.type === 'ifAbsent' && { version: 0 }),
  }))
  return JSON.stringify({ ops })
}

type JsonResult = {
  readonly status: number
  readonly version?: number
  readonly value?: string | { readonly base64: string }
  readonly isValueOmitted?: boolean
}

/** What is no JSON of results goes as it is: tests send nonsense, too. */
function compactResults(body: string): Uint8Array | string {
  try {
    const { results } = JSON.parse(body) as { results: readonly JsonResult[] }
    return encodeBatchResults(results.map(compactResult))
  } catch {
    return body
  }
}

function compactResult(result: JsonResult): BatchResult {
  const { status, version = 0, value, isValueOmitted } = result
  if (status !== 200 && status !== 204) return { type: 'problem', status, members: result }
  if (isValueOmitted === true) return { type: 'valueOmitted', version, slot: 1 }
  if (value === undefined) return { type: 'written', version, slot: 1 }
  const bytes = typeof value === 'string' ? Buffer.from(value) : Buffer.from(value.base64, 'base64')
  return { type: 'value', version, slot: 1, value: bytes }
}

export function refusal(status: number, code: string, members: object = {}): Said {
  const headers = { 'content-type': 'application/problem+json' }
  const body = JSON.stringify({ type: `urn:shardglass:${code}`, detail: code, ...members })
  return { status, headers, body }
}

/** A shardmaster that always gives this configuration of two shards. */
export function configOf(
  num: number,
  shards: readonly number[],
  groups: Readonly<Record<string, readonly string[]>>,
): Said {
  const config = { num, shards, groups, partitioner: 'first-byte', cause: { op: 'init' }, at: 0 }
  return { status: 200, body: JSON.stringify(config) }
}

function listening(server: Server): Promise<string> {
  return new Promise(resolve => {
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo
      resolve(`http://127.0.0.1:${port}`)
    })
  })
}

function closed(server: Server): Promise<void> {
  return new Promise(resolve => {
    server.close(() => resolve())
    server.closeAllConnections()
  })
}
