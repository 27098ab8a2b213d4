import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { PeerProbes, probedPeers } from '../../../../ops/machine/agent/peer-probes.ts'

const test = suite("an agent's probes of other machines")

test('each machine is probed by three others, or by all if there are fewer', () => {
  for (const count of [1, 2, 3, 5, 100]) {
    const hosts = Array.from({ length: count }, (_, at) => `m${at}`)
    const on = (port: number) => hosts.map(host => `https://${host}:${port}`)
    const probed = hosts.flatMap(host => probedPeers(host, { 0: ['', ...on(1)], 1: on(2) }))
    for (const url of on(2))
      assert.equal(probed.filter(one => one === url).length, Math.min(3, count - 1))
  }
})

test('one connection is opened in 10 s, and a peer is reported while two in a row fail', async () => {
  const tried: string[] = []
  const failures = { a: 1, b: 4, c: 0 }
  const probes = new PeerProbes(
    async url => tried.push(url) > 0 && failures[url]-- <= 0,
    async () => {},
  )
  const reported: string[] = []
  for (let second = 0; second <= 50; second++) {
    await probes.tick(second * 1000, () => ['a', 'b', 'c'])
    if (second % 10 === 0) reported.push(probes.unreached.join())
  }
  assert.deepEqual(reported, ['', '', 'b', 'b', '', ''])
  assert.equal(tried.join(''), 'aabbbcbabb')
})

test('a restart that ends between the two attempts is not reported', async () => {
  let isUp = false
  const probes = new PeerProbes(
    async () => isUp,
    async () => {
      isUp = true
    },
  )
  for (const nowMs of [0, 10_000]) await probes.tick(nowMs, () => ['a'])
  assert.deepEqual([isUp, probes.unreached], [true, []])
})

test.run()
