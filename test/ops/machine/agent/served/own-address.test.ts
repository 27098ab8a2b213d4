import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { findOwnAddress } from '../../../../../ops/machine/agent/served/own-address.ts'
import { joinNames } from '../../../../../ops/machine/provision/flag-kinds.ts'
import { isTransient } from '../../../../../server/process/transient.ts'

const test = suite("a served machine's own address")
const DNS = { a: ['10.0.0.1'], b: ['10.0.0.2'], c: ['10.0.0.3'] }

function find(join: string, hostname = 'box', flags = {}) {
  const resolve = async host => DNS[host] ?? (/^[\d.]+$/.test(host) ? [host] : [])
  const network = { hostname: () => hostname, addresses: () => ['10.0.0.2'], resolve }
  return findOwnAddress({ join: joinNames.parse(join), ...flags }, network)
}

test('a machine finds itself by its host name, or else by its address', async () => {
  for (const [args, host, basePort = 4100, name = host] of [
    [['kv-10.kv.svc,kv-1.kv.svc', 'KV-1'], 'kv-1.kv.svc'],
    [['a,b,c', 'c.example.org'], 'c'],
    [['a,b:5000,unknown'], 'b', 5000],
    [['10.0.0.1,10.0.0.2', '10'], '10.0.0.2'],
    [['a,b', 'box', { host: 'later', basePort: 5000 }], 'later', 5000],
    [['[::1]:5000,fd00::2', 'box', { host: '::1' }], '::1', 5000],
    [['b:5000,b:6000', 'box', { basePort: 6000 }], 'b', 6000, 'b-6000'],
  ])
    assert.deepEqual(await find(...args), { name, host, basePort })
})

test('a machine that cannot tell which one it is names the missing flag', async () => {
  await assert.rejects(find('a,c'), /--host is required: no name/)
  for (const join of ['a,unknown', 'a,c', '10.0.0.1']) await assert.rejects(find(join), isTransient)
  await assert.rejects(find('b,10.0.0.2'), /--host is required: b and 10.0.0.2/)
  await assert.rejects(find('b:5000,b:6000'), /--base-port is required/)
  await assert.rejects(find('b,b:4100'), /--join names b:4100 twice/)
})

test.run()
