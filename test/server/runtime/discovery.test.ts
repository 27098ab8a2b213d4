// Which peers a node polls for addresses: as few as possible, since each poll delays clients.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AddressPoller } from '../../../server/runtime/discovery/address-poller.ts'
import { Addresses } from '../../../server/runtime/discovery/addresses.ts'
import { findGroup, saveMembers } from '../../../server/runtime/discovery/join.ts'
import { joinOptions, shardkvOptions } from '../../../server/runtime/options.ts'
import { type Said, type ScriptedNode, scriptedNode } from '../client/scripted-node.ts'

const test = suite('address discovery')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
const caller = { cluster: 'test', peerTokenFile: join(folder, 'peer.token') }
writeFileSync(caller.peerTokenFile, 'secret', { mode: 0o600 })
const MOVED = ['http://127.0.0.1:1']
/** Three shardmasters, and a peer. */
let nodes: readonly ScriptedNode[] = []

function knowing(config: number, moved: object): () => Said {
  return () => ({ status: 200, body: JSON.stringify({ config, groups: {}, moved }) })
}

test.before.each(async () => {
  nodes = await Promise.all(Array.from({ length: 4 }, () => scriptedNode(knowing(1, {}))))
})
test.after.each(async () => void (await Promise.all(nodes.map(node => node.close()))))
test.after(() => rmSync(folder, { recursive: true }))

function nodeThat({ isReady = true, hasMoves = false, isNew = false }) {
  const urls = nodes.map(({ url }) => url)
  const given = { gid: 1, shardmasters: urls.slice(0, 3), peers: urls.slice(3) }
  const addresses = new Addresses({ ...given, cluster: 'test', config: () => null })
  if (!isNew) addresses.onReport({ config: 1, groups: {}, moved: {} })
  const state = { status: () => ({ isReady }), hasMoves: () => hasMoves }
  return { addresses, poller: pollerFor(caller, { addresses, ...state }) }
}

const questions = () => nodes.map(({ got }) => got.length)

test('while shards move, each poll asks one shardmaster, and all have their turn', async () => {
  const { poller, addresses } = nodeThat({ hasMoves: true })
  nodes[2]!.answer = knowing(2, { 2: MOVED })
  for (const ms of [2_000, 4_000, 6_000, 8_000]) await poller.poll(ms)
  assert.equal(questions(), [2, 1, 1, 0])
  assert.equal(addresses.of(2), MOVED)
})

test('the replicas of a host share a poll, which starts from the one that knows least', async () => {
  const books = [nodeThat({}).addresses, nodeThat({}).addresses]
  books[0].onReport({ config: 2, groups: {}, moved: {} })
  nodes[0].answer = knowing(3, { 2: MOVED })
  const replicas = books.map(addresses => ({ addresses, status: () => ({ isReady: true }) }))
  await pollerFor(caller, ...replicas).poll(40_000)
  assert.equal(questions(), [1, 1, 1, 1])
  assert.is(nodes[0].got[0].headers['shardglass-known-config'], '1')
  assert.equal(
    books.map(book => book.of(2)),
    [MOVED, MOVED],
  )
})

test('if the polled shardmaster is gone, the others are asked in the same poll', async () => {
  const { poller, addresses } = nodeThat({ hasMoves: true })
  nodes[0]!.answer = () => 'reset'
  nodes[3]!.answer = knowing(2, { 2: MOVED })
  await poller.poll(2_000)
  assert.equal(addresses.of(2), MOVED)
})

test('a node that is not ready asks all at once, any other about twice a minute', async () => {
  await nodeThat({ isReady: false }).poller.poll(2_000)
  assert.equal(questions(), [1, 1, 1, 1])
  const { poller } = nodeThat({})
  for (const ms of [2_000, 20_000, 40_000, 42_000]) await poller.poll(ms)
  assert.equal(questions(), [2, 2, 2, 2])
})

test('a node that stays not ready asks all ever less often, and one shardmaster in between', async () => {
  const { poller } = nodeThat({ isReady: false })
  for (let ms = 2_000; ms <= 26_000; ms += 2_000) await poller.poll(ms)
  assert.equal(questions(), [9, 8, 8, 6])
})

test('routine polls reach every node in time, but only one new node each', async () => {
  const others = await Promise.all(Array.from({ length: 12 }, () => scriptedNode(knowing(1, {}))))
  nodes = [...nodes, ...others]
  const { poller } = nodeThat({})
  const reached = () => questions().filter(Boolean).length
  await poller.poll(40_000)
  assert.is(reached(), 4)
  for (let count = 2; count <= nodes.length; count++) {
    const before = reached()
    await poller.poll(count * 40_000)
    assert.ok(reached() <= before + 1)
  }
  assert.is(reached(), nodes.length)
  for (const node of nodes) node.got.length = 0
  nodes[0].answer = () => 'reset'
  await poller.poll(1_000_000)
  assert.ok(reached() >= 8, 'after a failure it asks eight')
})

test('a node that has nothing but its flags asks until somebody knows more', async () => {
  const { poller, addresses } = nodeThat({ isNew: true })
  for (const node of nodes) node.answer = knowing(-1, {})
  await poller.poll(2_000)
  nodes[1]!.answer = knowing(2, { 0: MOVED })
  for (const ms of [4_000, 6_000]) await poller.poll(ms)
  // Nothing responds where shardmaster 0 has moved to, so its first address is tried once more.
  assert.equal([questions(), addresses.of(0)], [[3, 2, 2, 2], MOVED])
})

test('a shardmaster is looked for at its given address while another node has the configured one', async () => {
  const { poller, addresses } = nodeThat({})
  const as = (shardmaster: number) => () => ({
    status: 200,
    body: JSON.stringify({ groups: {}, shardmaster }),
  })
  nodes[0].answer = as(0)
  addresses.onReport({ config: 2, groups: {}, moved: { 0: [nodes[3].url] } })
  await poller.poll(2_000)
  assert.equal(addresses.of(0), [nodes[0].url])
  nodes[3].answer = as(0)
  await poller.poll(4_000)
  assert.equal(addresses.of(0), [nodes[3].url])
})

test('--join finds each shardmaster under its own id', async () => {
  const groups = { 0: ['', 'http://127.0.0.1:2', '', 'http://127.0.0.1:3'], 1: ['', ...MOVED] }
  nodes[0]!.answer = () => ({ status: 200, body: JSON.stringify({ config: 5, groups }) })
  const argv = [
    ...['--cluster', 'test', '--gid', '1', '--listen', '127.0.0.1:1', '--join', nodes[0]!.url],
    ...['--storage', 'memory', '--tokens-file', 't', '--peer-token-file', caller.peerTokenFile],
  ]
  const { flags } = await findGroup(1, joinOptions('shardkv', argv)!, () => undefined)
  const { shardmasters, peers } = shardkvOptions([...argv, ...flags])
  assert.equal({ 0: shardmasters, 1: peers }, groups)
})

test('a node whose configuration has no identity asks a shardmaster for it, once', async () => {
  const identity = { id: '0123456789abcdef', bornAt: 5 }
  for (const told of [identity, undefined]) {
    const given = { gid: 1, shardmasters: [nodes[0].url], peers: [], cluster: 'test' }
    const addresses = new Addresses({ ...given, config: () => ({ num: 1, groups: {} }) })
    const poller = pollerFor(caller, { addresses, status: () => ({ isReady: true }) })
    const body = JSON.stringify({ config: 1, groups: {}, identity: told })
    nodes[0].answer = () => ({ status: 200, body })
    for (const ms of [2_000, 4_000]) await poller.poll(ms)
    assert.equal([addresses.identity, nodes[0].got.splice(0).length], [told, 1])
  }
})

/** A node of group 1 at configuration `num`, in a cluster in which every other group has moved. */
function addressesAt(num: number, groupCount: number, identity?: object): Addresses {
  const urls = nodes.map(({ url }) => url)
  const groups = Object.fromEntries(
    Array.from({ length: groupCount - 1 }, (_, index) => [index + 2, urls.slice(1)]),
  )
  const config = () => ({ num, groups, addresses: groups, identity })
  const given = { gid: 1, shardmasters: urls.slice(0, 3), peers: urls.slice(3) }
  return new Addresses({ ...given, cluster: 'test', config })
}

/** Polls once, while all other nodes serve `remote`. Returns the bytes of their responses. */
async function pollBytes(addresses: Addresses, remote: Addresses): Promise<number> {
  let bytes = 0
  for (const node of nodes) {
    node.answer = ({ headers }) => {
      const { status, body } = remote.respond({ header: name => headers[name] })
      bytes += body.length
      return { status, body }
    }
  }
  await pollerFor(caller, { addresses, status: () => ({ isReady: true }) }).poll(60_000)
  return bytes
}

test("an idle node's poll has the same size at 10, 100 and 300 groups", async () => {
  const sizes = []
  for (const groups of [10, 100, 300]) {
    sizes.push(await pollBytes(addressesAt(5, groups), addressesAt(5, groups)))
  }
  assert.ok(sizes[0] > 0)
  assert.equal(sizes, Array(3).fill(sizes[0]))
})

test('a lagging node fetches newer addresses once, and keeps them', async () => {
  const [lagging, current] = [addressesAt(4, 1), addressesAt(5, 100)]
  const idleBytes = await pollBytes(current, lagging)
  assert.ok((await pollBytes(lagging, current)) > idleBytes)
  assert.is(await pollBytes(lagging, current), idleBytes)
  assert.equal(lagging.of(2), current.all().groups[2])
})

test('a node that knows only dead shardmasters asks those that its agent has found', async () => {
  const dead = ['http://127.0.0.1:1']
  const addresses = new Addresses({
    cluster: 'test',
    gid: 1,
    shardmasters: dead,
    peers: [],
    foundShardmasters: () => ['', nodes[0].url],
    config: () => ({ num: 4, groups: {} }),
  })
  await pollBytes(addresses, addressesAt(5, 2))
  assert.is(addresses.knownConfig, 5)
})

test('a response without addresses still settles whether there is an identity', async () => {
  for (const identity of [{ id: '0123456789abcdef', bornAt: 5 }, undefined]) {
    const addresses = addressesAt(5, 2)
    await pollBytes(addresses, addressesAt(5, 2, identity))
    assert.equal([addresses.identity, addresses.mayLackIdentity], [identity, false])
  }
})

test('a known configuration that is not a number is refused', () => {
  for (const known of ['', '-1', '"5"', 'latest']) {
    assert.match(
      addressesAt(5, 2).respond({ header: () => known }).detail,
      'must be a configuration number',
    )
  }
})

const [OWN, FIRST, NEXT] = [1, 2, 3].map(port => `http://127.0.0.1:${port}`)
/** The replica's address as saved in the directory and as listed now, and what the node concludes. */
const CLAIMS = {
  'an empty directory claims the seat': [null, FIRST, { formerUrl: FIRST }],
  'an unfinished replacement goes on': [FIRST, FIRST, { formerUrl: FIRST }],
  'the holder of the seat claims nothing': [FIRST, OWN, {}],
  'a directory that was replaced does not claim the seat again': [OWN, NEXT, { replacedBy: NEXT }],
  'nor does one that another replacement has overtaken': [FIRST, NEXT, { replacedBy: NEXT }],
}

for (const [name, [saved, listed, expected]] of Object.entries(CLAIMS)) {
  test(`--join with --replica: ${name}`, async () => {
    const data = mkdtempSync(join(folder, 'data-'))
    const groupsWith = url => ({ 0: [nodes[0].url], 1: [url] })
    if (saved !== null) saveMembers(data, groupsWith(saved))
    const body = JSON.stringify({ config: 5, groups: groupsWith(listed) })
    nodes[0].answer = () => ({ status: 200, body })
    const argv = [
      ...['--cluster', 'test', '--gid', '1', '--replica', '0', '--listen', '127.0.0.1:1'],
      ...['--join', nodes[0].url, '--data', data, '--peer-token-file', caller.peerTokenFile],
    ]
    const { formerUrl, replacedBy } = await findGroup(1, joinOptions('shardkv', argv), () => {})
    assert.equal({ formerUrl, replacedBy }, { formerUrl: null, replacedBy: null, ...expected })
  })
}

test('a node under an agent may have gaps in --peers, and may not use --join', () => {
  const argv = [
    ...['--cluster', 'test', '--gid', '1', '--replica', '2', '--listen', '127.0.0.1:1'],
    ...['--peers', `0=${FIRST},2=${OWN}`, '--shardmasters', NEXT, '--storage', 'memory'],
    ...['--tokens-file', 't', '--peer-token-file', caller.peerTokenFile],
  ]
  const managed = [...argv, '--machine-id', '0123456789abcdef']
  assert.equal(shardkvOptions(managed).peers, [FIRST, '', OWN])
  assert.throws(() => shardkvOptions(argv), /without a gap/)
  assert.throws(() => shardkvOptions([...managed, '--join', NEXT]), /excludes --join/)
  assert.throws(() => shardkvOptions([...argv, '--machine-id', 'box-1']), /16 hex digits/)
})

function pollerFor(caller, ...replicas) {
  const poller = new AddressPoller(caller, 0)
  for (const replica of replicas) poller.add(replica)
  return poller
}

test.run()
