// Uses the package etcd3 as a program would. libraries.test.ts installs it, and gives this program a
// URL, a user, a password and the CA's file.

import { rejects, deepStrictEqual as same } from 'node:assert'
import { on, once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

const etcd3 = createRequire(`${process.cwd()}/`)('etcd3')
const [url, username, password, ca] = process.argv.slice(2)
// Node refuses an IP address as the name in a TLS handshake, and grpc-js would send one.
const hosts = url.replace('127.0.0.1', 'localhost')
const credentials = { rootCertificate: readFileSync(ca) }
const client = new etcd3.Etcd3({ hosts, credentials, auth: { username, password } })

const first = (await client.put('/k/a').value('2')).header.revision
await client.put('/k/b').value(Buffer.from([0, 255]))
same(String((await client.put('/k/a').value('3').getPrevious()).value), '2')
same(await client.get('/k/a').revision(first).string(), '2')
same(await client.get('/k/b').buffer(), Buffer.from([0, 255]))
same(await client.getAll().prefix('/k/').sort('Key', 'Descend').keys(), ['/k/b', '/k/a'])
same(await client.namespace('/k/').getAll().count(), 2)
console.log('keys')

const claim = () => client.if('/t', 'Create', '==', 0).then(client.put('/t').value(0)).commit()
same([(await claim()).succeeded, (await claim()).succeeded], [true, false])
const increment = async tx => tx.put('/t').value((await tx.get('/t').number()) + 1)
await Promise.all([1, 2, 3, 4].map(() => client.stm({ retries: 10 }).transact(increment)))
same(await client.get('/t').number(), 4)
console.log('transactions')

const watcher = client.watch().prefix('/k/').startRevision(first).watcher()
const responses = on(watcher, 'data')
await client.delete().prefix('/k/')
const seen = []
for await (const [{ events }] of responses) {
  seen.push(...events.map(({ type, kv }) => `${type} ${kv.key}`))
  if (seen.length >= 5) break
}
same(seen, ['Put /k/a', 'Put /k/b', 'Put /k/a', 'Delete /k/a', 'Delete /k/b'])
await watcher.cancel()
console.log('watches')

const lease = client.lease(600)
await lease.put('/leased').value('x')
same((await lease.keepaliveOnce()).TTL, '600')
await lease.revoke()
same(await client.get('/leased'), null)
const ended = once(await client.watch().key('/brief').create(), 'delete')
await client.lease(3, { autoKeepAlive: false }).put('/brief').value('x')
await ended
await rejects(client.put('/x').value('x').lease('99').exec(), etcd3.EtcdLeaseInvalidError)
console.log('leases')

await client.lock('job').do(() => rejects(client.lock('job').acquire(), etcd3.EtcdLockFailedError))
await (await client.lock('job').acquire()).release()
console.log('locks')

const one = client.election('boss').campaign('one')
await one.wait()
const two = client.election('boss').campaign('two')
const isElected = two.wait()
const observer = await client.election('boss').observe()
same(observer.leader(), 'one')
const change = once(observer, 'change')
await one.resign()
await isElected
same(await change, ['two'])
await observer.cancel()
await two.resign()
console.log('elections')

await client.kv.compact({ revision: (await client.put('/x').value('x')).header.revision })
await rejects(client.get('/k/a').revision(first).string(), /required revision has been compacted/)
console.log('compaction')

const stranger = new etcd3.Etcd3({ hosts, credentials, auth: { username, password: 'wrong' } })
await rejects(stranger.get('/x').string(), etcd3.EtcdAuthenticationFailedError)
console.log('a wrong password')
// The package leaves a timer or a socket behind when it closes, also with etcd.
process.exit(0)
