import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { replicasText } from '../../../ops/cluster-state/machine-text.ts'
import { Names } from '../../../ops/cluster-state/names.ts'
import { machineOf } from '../../support/dashboard/simulated-fleet.ts'

const test = suite('names of nodes and machines')

test('the registry names a dead node and its machine', () => {
  const names = new Names([], [machineOf(2), { ...machineOf(2), name: 'old', state: 'retired' }])
  const url = 'https://m2.example:4201'
  assert.deepEqual([names.node(url), names.machine(url)], ['kv1-m2', 'm2'])
})

test('without agents, a dead node is named like the others only if init has named those', () => {
  const dead = { url: 'https://[fd00::2]:4201', gid: 1 }
  const beside = (name: string) => new Names([{ url: 'https://a:4202', gid: 2, name }, dead])
  assert.equal(beside('kv2-a').node(dead.url), 'kv1-fd00..2')
  assert.equal(beside('anna').node(dead.url), '[fd00::2]:4201')
  assert.equal(beside('anna').machine(dead.url), 'fd00::2')
})

test('a listen address or a shared name gives way to the address', () => {
  const nodes = ['0.0.0.0:1', 'kv', 'kv', 'kv', 'own'].map((name, at) => ({
    name,
    url: `http://h${at}:1`,
  }))
  const names = new Names(nodes)
  assert.deepEqual(
    nodes.map(({ url }) => names.node(url)),
    ['h0:1', 'h1:1', 'h2:1', 'h3:1', 'own'],
  )
})

test('a machine lists its replicas by name, and deletes none while it is silent', () => {
  const machine = { ...machineOf(2), replicas: [{ gid: 1, since: 0, order: 'delete' }] }
  assert.equal(replicasText(machine), 'kv1-m2 (being deleted)')
  assert.equal(replicasText({ ...machine, silentMs: 600_000 }), 'kv1-m2 (deleted on return)')
})

test.run()
