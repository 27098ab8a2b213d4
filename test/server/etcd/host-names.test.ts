// What a host name selects, which members a client gets for it, and the ids that it sees.

import { X509Certificate } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { issueSelfSigned } from '../../../ops/machine/provision/x509.ts'
import { grantOf } from '../../../server/etcd/access.ts'
import { HostNames } from '../../../server/etcd/host-names.ts'
import { membersFor } from '../../../server/etcd/members.ts'
import { startGuardedFront } from '../../support/etcd/programs.ts'

const test = suite('host names and ids')
const BY_ADDRESS = [1, 2, 3].map(last => `https://10.0.0.${last}:4379`)
const KEYSPACES = ['kube', 'events', 'etcd', 'app1', 'app2', 'kv-0']

function namesOf(aliases: string, fronts = BY_ADDRESS) {
  const certified = () => [new URL(fronts[0]).hostname, ...aliases.split(',')]
  const isKeyspace = name => KEYSPACES.includes(name)
  const needsLabel = name => name === 'app2'
  return new HostNames({ fronts: () => fronts, certified, isKeyspace, needsLabel })
}

const callerAt = (authority: string) => ({
  authority,
  password: 'any',
  connection: { serverName: null, isSecure: true, localPort: 4379, hashed: null, owner: null },
})

test("another keyspace's label is refused before a name of the machines", () => {
  const fronts = ['https://kv-0.peers.svc:4379', 'https://kv-1.peers.svc:4379']
  const names = namesOf('db.example,*.db.example,etcd.example.com,peers.svc', fronts)
  const reached = (host: string, ...own: string[]) => {
    const token = { name: 'any', keyspaces: own.map(name => ({ name })) }
    const tokens = { byHash: () => token, isMisdirected: names.isMisdirected.bind(names) }
    try {
      return grantOf(tokens, callerAt(`${host}:4379`)).keyspace.name
    } catch ({ code }) {
      return code
    }
  }
  for (const host of ['events.db.example', 'EVENTS.db.example', 'events.kv-1.peers.svc']) {
    assert.is(reached(host, 'kube'), 7, host)
    assert.is(reached(host, 'kube', 'app1'), 7, host)
    assert.is(reached(host, 'kube', 'events'), 'events', host)
  }
  for (const host of ['kube.db.example', 'lb.db.example', 'etcd.example.com', 'kv-0.peers.svc'])
    assert.is(reached(host, 'kube'), 'kube', host)
})

test("an alias without its domain is refused once it is known to be another keyspace's", () => {
  const names = namesOf('app2.one.test,events.two.test,kube.two.test,etcd.three.test')
  assert.ok(names.isMisdirected('app2.one.test', 'kube'), 'a token selects app2 by its label')
  assert.ok(names.isMisdirected('events.two.test', 'kube'), 'kube has a name in that domain')
  assert.not(names.isMisdirected('events.two.test', 'app1'))
  assert.not(names.isMisdirected('etcd.three.test', 'kube'))
  assert.not(names.isMisdirected('app2.one.test', 'app2'))
})

test('a client that came by an alias gets the aliases of its kind as members', () => {
  const hostsFor = (authority: string, aliases: string, fronts = BY_ADDRESS) => {
    const names = namesOf(aliases, fronts)
    const members = membersFor(callerAt(authority), fronts, 1n, host => names.siblingsOf(host))
    assert.is(new Set(members.map(({ ID }) => ID)).size, members.length)
    return members.map(({ clientURLs: [url] }) => new URL(url).hostname).join()
  }
  const all = 'kv1,kv2,kv3,lb,localhost,events.kv1,events.kv2,events.kv3,app1.lb,app2.lb'
  assert.is(hostsFor('kv2:4379', all), 'kv1,kv2,kv3')
  assert.is(hostsFor('events.kv2:4379', all), 'events.kv1,events.kv2,events.kv3')
  assert.is(hostsFor('10.0.0.2:4379', all), '10.0.0.1,10.0.0.2,10.0.0.3')
  for (const host of ['lb', 'localhost', 'app1.lb', 'kv4'])
    assert.is(hostsFor(`${host}:4379`, all), host)
  assert.is(hostsFor('kv2:2379', all), 'kv2')
  assert.is(hostsFor('kv2:4379', all, [...BY_ADDRESS, 'https://10.0.0.4:5379']), 'kv2')
  assert.is(hostsFor('b.test:4379', 'a.test,b.test,c.test,lb.example'), 'a.test,b.test,c.test')
  assert.is(hostsFor('192.0.2.1:4379', '192.0.2.1,192.0.2.2,127.0.0.1'), '192.0.2.1,192.0.2.2')
})

test('each keyspace has one cluster id at all fronts, and a call without credentials has none', async () => {
  const rig = await startGuardedFront({ others: [{ name: 'events', id: 2 }] })
  const idsAt = async (url: string, host: string) => {
    const etcd = rig.connect(url, { options: { 'grpc.default_authority': host } })
    const idOf = async (name, request) => (await etcd.call(name, request)).header.cluster_id
    assert.equal([await idOf('MemberList'), await idOf('Status')], [0n, 0n])
    const ids = [await idOf('Authenticate', { name: rig.user, password: rig.password })]
    etcd.metadata.set('authorization', `Bearer ${rig.password}`)
    for (const name of ['MemberList', 'Status', 'AuthStatus', 'LeaseLeases'])
      ids.push(await idOf(name))
    ids.push((await etcd.stream('Watch').ask({ create_request: { key: 'a' } })).header.cluster_id)
    return ids
  }
  try {
    const urls = [rig.url, (await rig.addFront()).url]
    const distinct = async host => [
      ...new Set((await Promise.all(urls.map(url => idsAt(url, host)))).flat()),
    ]
    const ids = [...(await distinct('db.test')), ...(await distinct('events.db.test'))]
    assert.is(ids.length, 2)
    assert.is(new Set([0, ...ids.map(Number)]).size, 3)
  } finally {
    await rig.stop()
  }
})

test('a client certificate has no Common Name, which etcd grpc-proxy would refuse', () => {
  assert.is(new X509Certificate(issueSelfSigned('orders').cert).subject, 'OU=orders')
})

test.run()
