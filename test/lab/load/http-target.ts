// Plain HTTP: Shardglass, etcd's JSON gateway, and a bare server. Making requests is no part of what is
// measured: they are copies of one with another key in it, whether keys are few or many. Where a key is
// not to be found in its request, as in etcd's, and for batches, one is kept for each key as long as
// keys are few. Batches are written as the Clerk writes them.

import { batchRequest } from '../../../server/client/calls/operation.ts'
import type { LoadOp, LoadPlan } from './plan.ts'
import { type Caller, keyName, keysOfRequest, sampleValue, type Target } from './target.ts'
import { Wire } from './wire.ts'

type Parts = {
  readonly method: string
  readonly path: string
  readonly body: string | Uint8Array
  /** Of the body, where the system wants to be told. */
  readonly type?: string | undefined
}

/** How one system wants an operation to be written. */
type Dialect = (plan: LoadPlan, op: LoadOp, key: number, value: string) => Parts

const KEPT_REQUESTS_MAX = 20_000

/** A request as all others of its operation are but for the name of the key, which begins at `at`. */
type Pattern = { readonly bytes: Buffer; readonly at: number }

const shardglass: Dialect = (plan, op, key, value) => {
  if (op === 'list') {
    const query = `prefix=${plan.prefix}&after=${keyName(plan, key)}&limit=${plan.batch}&values=true`
    return { method: 'GET', path: `/v1/keys?${query}`, body: '' }
  }
  if (op === 'atomic') {
    const ops = keysOfRequest(plan, key).map(name => ({ op: 'put', key: name, value }))
    const body = JSON.stringify({ ops })
    return { method: 'POST', path: '/v1/atomic', body, type: 'application/json' }
  }
  if (plan.batch > 1) {
    const asked = keysOfRequest(plan, key).map(name => {
      const operation = op === 'get' ? { op, key: name } : { op, key: name, value }
      return { operation, key: name }
    })
    const { method, path, headers, body = '' } = batchRequest(asked, plan.batch * value.length)
    return { method, path, body, type: headers['content-type'] }
  }
  const name = encodeURIComponent(keyName(plan, key))
  if (op === 'get') return { method: 'GET', path: `/v1/kv/${name}`, body: '' }
  if (op === 'put') return { method: 'PUT', path: `/v1/kv/${name}`, body: value }
  return { method: 'POST', path: `/v1/puthash/${name}`, body: value }
}

/** Reads of etcd are linearizable unless they say otherwise. */
const etcd: Dialect = (plan, op, key, value) => {
  const common = { method: 'POST', type: 'application/json' }
  if (op === 'list') {
    const range = { key: base64(keyName(plan, key)), range_end: base64(behind(plan.prefix)) }
    return {
      ...common,
      path: '/v3/kv/range',
      body: JSON.stringify({ ...range, limit: plan.batch }),
    }
  }
  if (plan.batch > 1) {
    const success = keysOfRequest(plan, key).map(name => {
      const request = { key: base64(name), ...(op === 'get' ? {} : { value: base64(value) }) }
      return op === 'get' ? { requestRange: request } : { requestPut: request }
    })
    return { ...common, path: '/v3/kv/txn', body: JSON.stringify({ success }) }
  }
  const name = base64(keyName(plan, key))
  if (op === 'get') {
    return { ...common, path: '/v3/kv/range', body: JSON.stringify({ key: name }) }
  }
  const body = JSON.stringify({ key: name, value: base64(value) })
  return { ...common, path: '/v3/kv/put', body }
}

const DIALECTS = { shardglass, http: shardglass, etcd } as const

export class HttpTarget implements Target {
  trouble: string | null = null
  private readonly plan: LoadPlan
  private readonly dialect: Dialect
  private readonly value: string
  private readonly wires: Wire[] = []
  private readonly made = new Map<number, Buffer>()
  /** Null: the name does not stand there as it is. */
  private readonly patterns = new Map<LoadOp, Pattern | null>()

  constructor(plan: LoadPlan & { target: keyof typeof DIALECTS }) {
    this.plan = plan
    this.dialect = DIALECTS[plan.target]
    this.value = sampleValue(plan.value)
  }

  async callers(count: number): Promise<readonly Caller[]> {
    const urls = this.plan.url.split(',')
    const callers: Caller[] = []
    for (let index = 0; index < count; index++) {
      const url = urls[index % urls.length] ?? ''
      const wire = new Wire(url, this.plan.timeout)
      this.wires.push(wire)
      await wire.open()
      callers.push(this.caller(wire, new URL(url).host))
    }
    return callers
  }

  async close(): Promise<void> {
    for (const wire of this.wires) wire.close()
  }

  private caller(wire: Wire, host: string): Caller {
    return {
      run: (op, key, done) => {
        wire.send(this.request(op, key, host), status => {
          const isGood = status === 200 || status === 204 || (op === 'get' && status === 404)
          if (!isGood) this.trouble ??= status === 0 ? 'a connection was lost' : `HTTP ${status}`
          done(isGood)
        })
      },
    }
  }

  private request(op: LoadOp, key: number, host: string): Buffer {
    const pattern = this.patternOf(op, host)
    if (pattern === null) return this.keptRequest(op, key, host)
    const request = Buffer.from(pattern.bytes)
    request.write(keyName(this.plan, key), pattern.at, 'latin1')
    return request
  }

  private patternOf(op: LoadOp, host: string): Pattern | null {
    const known = this.patterns.get(op)
    if (known !== undefined) return known
    const bytes = this.write(this.dialect(this.plan, op, 0, this.value), host)
    const at = this.plan.batch > 1 ? -1 : bytes.indexOf(keyName(this.plan, 0), 0, 'latin1')
    const pattern = at < 0 ? null : { bytes, at }
    this.patterns.set(op, pattern)
    return pattern
  }

  private keptRequest(op: LoadOp, key: number, host: string): Buffer {
    const place = key * 2 + (op === 'get' ? 1 : 0)
    const known = this.made.get(place)
    if (known !== undefined) return known
    const made = this.write(this.dialect(this.plan, op, key, this.value), host)
    if (this.made.size < KEPT_REQUESTS_MAX) this.made.set(place, made)
    return made
  }

  private write({ method, path, body, type }: Parts, host: string): Buffer {
    const { token } = this.plan
    const lines = [`${method} ${path} HTTP/1.1`, `Host: ${host}`]
    if (token !== undefined) lines.push(`Authorization: Bearer ${token}`)
    if (type !== undefined) lines.push(`Content-Type: ${type}`)
    const bytes = Buffer.from(body)
    if (bytes.length > 0) lines.push(`Content-Length: ${bytes.length}`)
    return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), bytes])
  }
}

/** The first name after all that begin so; for etcd that of no byte is the end of all. */
function behind(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1)
  return prefix === '' ? '\0' : prefix.slice(0, -1) + String.fromCharCode(last + 1)
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64')
}
