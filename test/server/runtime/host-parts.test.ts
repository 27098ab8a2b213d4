// What the replicas of one process share.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_TOKENS } from '../../../server/base/tokens.ts'
import { TokenFollower } from '../../../server/http/tokens/token-follower.ts'
import { Traffic } from '../../../server/http/traffic.ts'
import { watchUsage } from '../../../server/http/watch/capacity.ts'
import { alignedDelay } from '../../../server/process/aligned-timer.ts'
import { ArchiveConnection } from '../../../server/telemetry/traces/archive-connection.ts'
import { until } from '../../support/until.ts'
import { scriptedNode } from '../client/scripted-node.ts'

const test = suite('parts of a host')

test('timers meet at multiples of their period, and one that fires early skips the next', () => {
  const dueAt = [3_000, 3_417, 3_997, 3_999].map(now => now + alignedDelay(1_000, now))
  assert.equal(dueAt, [4_000, 4_000, 4_000, 5_000])
})

test('replicas share the file descriptors of their process', () => {
  const inProcess = new Set()
  const [one, neighbour] = [1, 2].map(gid => new Traffic(gid, undefined, inProcess))
  for (let wait = 0; wait < 84; wait++) neighbour.waits.add({})
  assert.equal([watchUsage(one, 100), watchUsage(new Traffic(1), 100)], [1, 0])
})

test('batches of spans leave together up to 1 MiB, and each rejected span counts once', async () => {
  const archive = await scriptedNode(() => ({
    status: 200,
    headers: { 'content-type': 'application/json', 'shardglass-audit-stamp': 's' },
    body: JSON.stringify({ partialSuccess: { rejectedSpans: 3 } }),
  }))
  const connection = new ArchiveConnection(archive.url, () => ['peer'])
  const stamps = []
  const send = bytes =>
    connection.send({ body: Buffer.alloc(bytes), spans: 2, onStamp: one => stamps.push(one) })
  const results = await Promise.all([1, 2, 3, 2 ** 20].map(send))
  await archive.close()
  assert.equal(
    archive.got.map(({ body }) => body.length),
    [6, 2 ** 20],
  )
  assert.equal(
    results.map(({ rejected }) => rejected),
    [2, 1, 0, 2],
  )
  assert.is(stamps.join(''), 'ssss')
})

test('one token poll speaks for all replicas', async () => {
  const body = JSON.stringify({ cluster: 'c', position: { run: 'r', revision: 1 }, tokens: null })
  const master = await scriptedNode(() => ({ status: 200, body }))
  const follower = new TokenFollower({
    names: () => ['1/0', '2/0'],
    tokens: { fromFile: [], fromCluster: NO_TOKENS, merge() {} },
    shardmasters: () => [master.url],
    credential: () => 'peer',
  })
  try {
    await follower.start()
    await until('several polls', () => master.got.length > 5)
  } finally {
    follower.stop()
    await master.close()
  }
  for (const { process, neighbours } of master.got.map(one => JSON.parse(one.body)))
    assert.equal([process, neighbours], ['1/0', ['2/0']])
})

test.run()
