// The quiet tenant: 20 calls a second, a lease of 5 s with a key, a watch, and a new connection every
// second. It repeats no call. Each message of its parent gets the figures since the last.

import { setTimeout as sleep } from 'node:timers/promises'
import { Client, decoder, messageOf } from './client.ts'

const LEASE_SECONDS = 5
const TIMEOUT = { 'grpc-timeout': '5S' }
const value = Buffer.alloc(64)

const login = JSON.parse(process.argv[2])
const client = new Client(login)
const pending = new Set()
let latencies = []
let failures = []

function timed(call: Promise<unknown>, isTimed = true): void {
  const startedAt = performance.now()
  const done = call
    .then(() => isTimed && latencies.push(performance.now() - startedAt))
    .catch(error => failures.push(error.message))
    .finally(() => pending.delete(done))
  pending.add(done)
}

function onEnd(stream, name: string) {
  return stream.on('close', () =>
    failures.push(`${name} ended: ${stream.status?.['grpc-message']}`),
  )
}

const { ID } = await client.call('LeaseGrant', { TTL: LEASE_SECONDS })
await client.call('Put', { key: 'held', value, lease: ID })
const renewals = onEnd(client.open('LeaseKeepAlive'), 'the keep-alive')
const onRenewal = ({ TTL }) => TTL > 0 || failures.push('the lease is lost')
renewals.on('data', decoder('LeaseKeepAlive', onRenewal))
setInterval(() => renewals.write(messageOf('LeaseKeepAlive', { ID })), (1000 * LEASE_SECONDS) / 3)
onEnd(await client.watch({ key: 'k' }), 'the watch').resume()

process.on('disconnect', () => process.exit())
process.on('message', async () => {
  await Promise.all(pending)
  const held = await client.call('Range', { key: 'held' }, TIMEOUT).catch(() => null)
  if (held?.count !== 1) failures.push('the key of the lease is gone, or cannot be read')
  const sorted = latencies.toSorted((one, other) => one - other)
  const p99 = sorted[Math.ceil(0.99 * sorted.length) - 1]
  process.send({ calls: sorted.length, p50: sorted[sorted.length >> 1], p99, failures })
  latencies = []
  failures = []
})
process.send('ready')

for (let count = 0; ; count++) {
  const isPut = count % 2 === 0
  timed(client.call(isPut ? 'Put' : 'Range', { key: 'k', ...(isPut && { value }) }, TIMEOUT))
  if (count % 20 === 0) {
    const fresh = new Client(login)
    timed(
      fresh.call('Range', { key: 'k' }, TIMEOUT).finally(() => fresh.close()),
      false,
    )
  }
  await sleep(50)
}
