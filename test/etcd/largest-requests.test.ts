// The largest requests that a keyspace can allow, on three served machines: none causes an election.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { credentials } from '@grpc/grpc-js'
import { suite } from 'uvu'
import { GREATEST_LIMITS } from '../../server/shardkv/keyspaces/limits.ts'
import { PATIENCE_MS, ServedCluster } from '../support/cluster/served.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { fill, NUMBERED } from '../support/etcd/real-fronts.ts'
import { prepare } from '../support/prepare.ts'
import { until } from '../support/until.ts'

const test = suite('the largest requests')
const { txnOps, requestBytes } = GREATEST_LIMITS
const ALIAS = 'kv.test'
const ROUNDS = 5
const PUT = { request_put: { key: 'done' } }
let cluster: ServedCluster
let etcd: GrpcClient

prepare(test, async () => {
  cluster = await ServedCluster.start({ flags: ['--aliases', ALIAS] })
  const limits = ['--max-txn-ops', `${txnOps}`, '--max-request-bytes', `${requestBytes}`]
  await cluster.shardctl('keyspace', 'set', 'default', ...limits)
  const { endpoints, password } = await cluster.credentials('default')
  // TLS takes no address as the server's name.
  const options = { 'grpc.ssl_target_name_override': ALIAS }
  const secured = credentials.createSsl(Buffer.from(cluster.ca))
  etcd = new GrpcClient(endpoints[0], { secured, options })
  etcd.metadata.set('token', password)
  const isUp = () =>
    cluster.etcd({ endpoints, password }, 'kv/range', { key: btoa('a') }).catch(() => false)
  await until('the front serves', isUp, PATIENCE_MS)
  await cluster.settled()
})
test.after(() => {
  etcd?.close()
  return cluster?.stop()
})

/** Every election that is won gives the group a new ballot. */
function ballots(): Promise<readonly string[]> {
  const ballotAt = async (number: number) => {
    const { body } = await cluster.request(cluster.url(number, 1), '/v1/status')
    return JSON.parse(`${body}`).ballot
  }
  return Promise.all([1, 2, 3].map(ballotAt))
}

function withoutElection(name: string, work: () => Promise<unknown>): void {
  test(`${name} causes no election`, async () => {
    const before = await ballots()
    assert.ok(before.every(Boolean))
    await work()
    assert.deepEqual(await ballots(), before)
  })
}

withoutElection('the largest value', async () => {
  for (let round = 0; round < ROUNDS; round++)
    await etcd.put('value', randomBytes(requestBytes - 20), { prev_kv: true })
})

withoutElection('the largest transaction', async () => {
  const keys = Array.from({ length: txnOps }, (_, at) => `txn/${at}`)
  const compare = keys.map(key => ({ key, result: 3, version: -1n }))
  const value = randomBytes(requestBytes / txnOps - 64)
  const success = keys.map(key => ({ request_put: { key, value } }))
  for (let round = 0; round < ROUNDS; round++)
    assert.equal((await etcd.call('Txn', { compare, success })).responses.length, txnOps)
})

test('130,000 keys are written', () => fill(etcd, 0, 130_000, 10))

withoutElection('a transaction that deletes them all and puts one', async () => {
  const { responses } = await etcd.call('Txn', {
    success: [{ request_delete_range: NUMBERED }, PUT],
  })
  assert.equal(responses[0].response_delete_range.deleted, 130_000)
})

withoutElection('a comparison across the deleted keys', async () => {
  assert.equal((await etcd.call('Txn', { compare: [NUMBERED], success: [PUT] })).succeeded, true)
})

test.run()
