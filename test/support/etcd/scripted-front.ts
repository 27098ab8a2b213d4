// A front on a link whose results each test scripts.

import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { connect } from 'node:net'
import * as assert from 'uvu/assert'
import { startFront } from '../../../server/etcd/front.ts'
import { CLAIMS_PART } from '../../../server/etcd/shares/budget.ts'
import { frontReportForm } from '../../../server/http/clients/front-reports.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { Meters } from '../../../server/http/gate/meters.ts'
import { decodeCalls } from '../../../server/shardkv/keyspaces/calls.ts'
import { decode } from '../../../server/shardkv/keyspaces/form.ts'
import { until } from '../until.ts'
import { GrpcClient } from './grpc-client.ts'

export const MIB = Buffer.alloc(2 ** 20)
export const STATUS = { type: 'status', revision: 10, compacted: 5, loading: null }
export const closing = []

export async function closeAll(): Promise<void> {
  for (const close of closing.splice(0)) await close()
}

/** Each token's password is its name. */
export function tokensOf(keyspaceIds: Record<string, number>) {
  const listeners = new Set<() => void>()
  const valid = new Map(
    Object.entries(keyspaceIds).map(([name, id]) => [
      hashToken(name),
      { name, keyspaces: [{ name: `space${id}`, id }] },
    ]),
  )
  return {
    meters: new Meters(),
    byHash: hash => valid.get(hash),
    keyspaceIds: () => Object.values(keyspaceIds),
    onChange(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    revoke(name: string) {
      valid.delete(hashToken(name))
      for (const listener of listeners) listener()
    },
  }
}

/** `script` gets each call and its batch, and returns the call's result. */
export async function start(script, tokens = tokensOf({ app: 1 }), budgetMib = 2_048) {
  const failures = {}
  const reports = []
  const link = batch => Promise.all(decodeCalls(batch.calls).map(call => script(call, batch)))
  link.report = async body => {
    reports.push(decode(frontReportForm, body))
    for (const { op, cause, count } of reports.at(-1).clients[0]?.failures ?? [])
      failures[`${op} ${cause}`] = count + (failures[`${op} ${cause}`] ?? 0)
  }
  const address = { host: '127.0.0.1', port: 0 }
  const memoryBytes = (budgetMib * MIB.length) / CLAIMS_PART
  const log = assert.unreachable
  const front = await startFront({
    address,
    tls: null,
    link,
    tokens,
    members: () => [],
    log,
    memoryBytes,
  })
  const url = `http://127.0.0.1:${front.port}`
  closing.push(front.stop)
  const connectAs = (token: string, options = {}): GrpcClient => {
    const client = new GrpcClient(url, { options })
    client.metadata.set('token', token)
    closing.unshift(() => client.close())
    return client
  }
  const etcd = connectAs('app')
  /** Resolves to the response, of which it reads nothing. */
  const post = async (path: string, body: object, token = 'app'): Promise<IncomingMessage> => {
    const options = { method: 'POST', headers: { authorization: token }, agent: false }
    const sent = request(`${url}/v3/${path}`, options).end(JSON.stringify(body))
    closing.unshift(() => sent.on('error', () => {}).destroy())
    return (await once(sent, 'response'))[0]
  }
  /** Sends requests on one connection, without waiting for their responses. */
  const pipeline = (path: string, bodies: readonly object[]) => {
    const socket = connect(front.port, address.host).on('error', () => {})
    closing.unshift(() => socket.destroy())
    const head = `POST /v3/${path} HTTP/1.1\r\nhost: front\r\nauthorization: app\r\n`
    const texts = bodies.map(body => JSON.stringify(body))
    socket.write(texts.map(text => `${head}content-length: ${text.length}\r\n\r\n${text}`).join(''))
    return socket.resume()
  }
  /** Resolves once a report has named the keyspace for this resource. */
  const named = (keyspace: string, resource: string) =>
    until(`${keyspace} is named for ${resource}`, () =>
      reports.some(({ tenants }) =>
        tenants.excesses.some(one => one.keyspace === keyspace && one.resource === resource),
      ),
    )
  return { front, url, etcd, connectAs, post, pipeline, failures, reports, named }
}

export function entryOf(key: string, modRevision = 1) {
  return { key, value: MIB, createRevision: 1, modRevision, version: 1, lease: 0n }
}

export function done(...pages) {
  const outcomes = pages.map(page => ({ type: 'op', revision: 10, page, deleted: 0 }))
  const outcome = { type: 'txn', isMet: true, outcomes }
  return { type: 'done', revision: 10, isDeleting: false, outcome }
}

/** Gives every range two pages, with this many MiB in all. The values share their memory. */
export function rangesOf(mib: number) {
  const entries = Array(mib / 2).fill(entryOf('a'))
  const next = { key: 'b', hop: null }
  const pageOf = ({ cursor }) => ({ revision: 10, entries, count: 0, next: cursor ? null : next })
  return ({ success }) => done(...success.map(pageOf))
}
