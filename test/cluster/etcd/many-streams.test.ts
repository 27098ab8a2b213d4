// One connection with as many streams as the front allows.

import { setImmediate, setTimeout } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_KEYSPACE } from '../../../server/base/keyspace-rows.ts'
import { OPEN_CALLS_MAX } from '../../../server/etcd/rpcs.ts'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'
import { until } from '../../support/until.ts'

const TOO_MANY_REQUESTS = 'etcdserver: too many requests'

const listeners = new Set()
const streams = []
let token = { name: 'app', keyspaces: [DEFAULT_KEYSPACE] }
let rig = null
let client = null

test.before(async () => {
  const onChange = listener => listeners.add(listener) && (() => listeners.delete(listener))
  rig = await startFrontCluster({ tokens: { byHash: () => token, onChange } })
  client = rig.connect(rig.url)
  for (const { metadata } of [client, rig.etcd]) metadata.set('token', 'password')
})
test.after(() => rig.stop())
test.after.each(() => assert.equal(rig.faults, []))

test('a connection may have 10,000 open streams, and others are served meanwhile', async () => {
  while (streams.length < OPEN_CALLS_MAX) {
    // Node's client takes the connection for flooded if all streams open in one turn.
    await client.put('a', '')
    streams.push(...Array.from({ length: 500 }, () => client.stream('LeaseKeepAlive')))
  }
  const refused = client.stream('Watch')
  await until('the refusal', () => refused.error !== null)
  assert.equal([refused.error.code, refused.error.details], [8, TOO_MANY_REQUESTS])
  assert.is(await client.put('a', '').catch(({ details }) => details), TOO_MANY_REQUESTS)
  assert.ok(streams.every(({ error }) => error === null))
  await rig.etcd.put('a', '')
  streams.pop().call.end()
  await until('room for a call', () => client.put('a', '').then(Boolean, () => false))
})

test('the connection outlasts a message to all of them at once, while its client is sending', async () => {
  const witness = client.stream('grpc.health.v1.Health/Watch')
  await witness.ask({})
  // The front reads its sockets after the timers, and writes to them only after that.
  const revoked = setTimeout(50).then(() => {
    token = undefined
    for (const listener of listeners) listener()
  })
  while (streams.some(({ error }) => error === null)) {
    client.call('Status').catch(() => {})
    await setImmediate()
  }
  await revoked
  const texts = new Set(streams.map(({ error }) => error.details))
  assert.equal([...texts], ['etcdserver: invalid auth token'])
  await client.call('grpc.health.v1.Health/Check')
  assert.is(witness.error?.details, undefined)
})

test.run()
