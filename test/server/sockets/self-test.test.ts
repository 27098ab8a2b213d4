// Node's streams are bypassed only if a self-test passes. These tests alter Node's internals in
// each way that a future version might, before and after the self-test.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SWITCH, trust } from '../../../server/sockets/direct.ts'
import { testFastPath, trySockets } from '../../../server/sockets/trial.ts'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { open, PUT } from '../../support/http/plain-requests.ts'

const test = suite('socket self-test')

type Insides = Record<string, unknown>
type Method = (this: object, ...given: unknown[]) => unknown

/** What all sockets of this process have behind them. */
async function insides(): Promise<Insides> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  await once(socket, 'connect')
  const found: object = Object.getPrototypeOf(Reflect.get(socket, '_handle'))
  socket.destroy()
  server.close()
  return found as Insides
}

delete process.env[SWITCH]

const prototype = await insides()
const writeLatin1String = prototype.writeLatin1String as Method
const useUserBuffer = prototype.useUserBuffer as Method

/** Whether our code itself called who asks; Node's own streams go on as ever. */
function isOurs(): boolean {
  const callers = new Error().stack?.split('\n').slice(3, 5) ?? []
  return callers.some(line => /sockets\/direct/.test(line))
}

function forUs(method: Method, instead: Method): PropertyDescriptor {
  const value: Method = function (...given) {
    return (isOurs() ? instead : method).apply(this, given)
  }
  return { value }
}

const writing = (instead: Method) => forUs(writeLatin1String, instead)

/** Of a number that Node's own streams read, too. */
function telling(name: string, instead: () => unknown): PropertyDescriptor {
  function get(this: object): unknown {
    return isOurs() ? instead() : Reflect.get(Object.getPrototypeOf(prototype), name, this)
  }
  return { get }
}

const fault = (): never => {
  throw new TypeError('no such thing any more')
}

const KINDS: readonly (readonly [string, string, PropertyDescriptor])[] = [
  ['writing throws', 'writeLatin1String', writing(fault)],
  ['writing fails', 'writeLatin1String', writing(() => 'EPIPE')],
  [
    'bytes are lost',
    'writeLatin1String',
    writing(function (rest, text) {
      return writeLatin1String.call(this, rest, (text as string).slice(0, -1))
    }),
  ],
  [
    'bytes come twice',
    'writeLatin1String',
    writing(function (rest, text) {
      writeLatin1String.call(this, rest, text)
      return writeLatin1String.call(this, rest, text)
    }),
  ],
  ['who does not read is not told of', 'writeQueueSize', telling('writeQueueSize', () => 0)],
  ['asking who does not read throws', 'writeQueueSize', telling('writeQueueSize', fault)],
  ['the count of what was read stands still', 'bytesRead', telling('bytesRead', () => 0)],
  ['the count of what was read throws', 'bytesRead', telling('bytesRead', fault)],
  ['a buffer of ours is refused', 'useUserBuffer', forUs(useUserBuffer, fault)],
  ['a buffer of ours is not used', 'useUserBuffer', forUs(useUserBuffer, () => undefined)],
]

for (const [kind, name, descriptor] of KINDS) {
  test(`where ${kind}, only documented interfaces are used`, async () => {
    Object.defineProperty(prototype, name, { ...descriptor, configurable: true })
    try {
      const verdict = await testFastPath(500)
      // Bytes that never arrive look like a stall.
      assert.match(verdict.type, /^(failed|undecided)$/)
      assert.not(trust.isGiven)
    } finally {
      delete prototype[name]
    }
  })
}

test('a switch turns off all undocumented interfaces', async () => {
  process.env[SWITCH] = 'off'
  try {
    assert.equal(await testFastPath(), { type: 'off' })
    assert.not(trust.isGiven)
  } finally {
    delete process.env[SWITCH]
  }
})

test('a later exception ends only its connection, and the next one is served', async () => {
  assert.equal(await trySockets(), { type: 'trusted' })
  const node = new KvNode()
  const warned = once(process, 'warning')
  await withServer(node.app, async ({ port }) => {
    const broken = await open(port)
    broken.socket.write(PUT)
    while (!broken.received().includes('204')) await new Promise(setImmediate)
    Object.defineProperty(prototype, 'writeLatin1String', { ...writing(fault), configurable: true })
    broken.socket.write(PUT)
    assert.match(await broken.closed, /^HTTP\/1.1 204 .*\r\n\r\n$/s)
    const next = await open(port)
    for (let count = 1; count <= 3; count++) {
      next.socket.write(PUT)
      while (next.received().split('204').length <= count) await new Promise(setImmediate)
    }
    next.socket.end()
    await next.closed
  })
  delete prototype.writeLatin1String
  assert.match(String(await warned), /disabled the socket fast path/)
  assert.equal(node.faults, [])
})

test('the switch takes any spelling of false, and a typo is reported', async () => {
  try {
    for (const [text, type] of Object.entries({ 0: 'off', FALSE: 'off', of: 'failed' })) {
      process.env[SWITCH] = text
      assert.is((await testFastPath()).type, type)
    }
  } finally {
    delete process.env[SWITCH]
  }
})

test.run()
