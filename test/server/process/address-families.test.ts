import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { networkInterfaces } from 'node:os'
import { suite } from 'uvu'
import { listenAddress } from '../../../ops/machine/agent/programs.ts'
import { listenOn, peerAddress } from '../../../server/process/address-families.ts'

const test = suite('address families')
const HAS_IPV6 = Object.values(networkInterfaces()).some(all =>
  all.some(({ address }) => address === '::1'),
)
const addressOf = (host: string, bind = null) => listenAddress({ host, basePort: 0, bind }, 'agent')

/** How the server names a client that connects to each of these hosts. */
async function clientsOf(server, hosts: readonly string[]): Promise<readonly string[]> {
  const names = []
  for (const host of hosts) {
    const client = connect({ host, port: server.address().port })
    const [[socket]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
    names.push(peerAddress(socket))
    for (const end of [client, socket]) end.destroy()
  }
  return names
}

test('a machine with a name serves both families, and names an IPv4 client as such', async () => {
  const server = createServer().unref()
  await listenOn(server, addressOf('kv1.example.com'))
  const hosts = ['127.0.0.1', ...(HAS_IPV6 ? ['::1'] : [])]
  assert.deepEqual(await clientsOf(server, hosts), hosts)
  server.close()
})

test('an address or --bind limits what it listens on', () => {
  for (const host of ['10.0.0.1', 'fd00::1', 'localhost']) assert.equal(addressOf(host).host, host)
  assert.equal(addressOf('kv1', '0.0.0.0').host, '0.0.0.0')
})

test('without IPv6 in the kernel it serves IPv4, and no other failure is passed over', async () => {
  for (const [host, code, isServed] of [
    ['::', 'EAFNOSUPPORT', true],
    ['::', 'EADDRINUSE', false],
    ['::1', 'EAFNOSUPPORT', false],
  ]) {
    const server = createServer().unref()
    server.listen = () => {
      delete server.listen
      process.nextTick(() => server.emit('error', new Error(`listen ${code}`)))
      return server
    }
    const listening = listenOn(server, { host, port: 0 })
    await (isServed ? listening : assert.rejects(listening, new RegExp(code)))
    assert.equal(server.address()?.address, isServed ? '0.0.0.0' : undefined)
    server.close()
  }
})

test.run()
