// Clients that vanish without closing their connections, as when their machine loses power. The
// test runs itself in a network namespace of its own, and drops their packets there.

import { execFileSync, spawnSync } from 'node:child_process'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { LiveApi } from '../../support/http/live-api.ts'

const test = suite('vanished clients')
const VANISHING = '127.0.0.2'
const SET_UP = 'ip link set lo up && iptables -L >/dev/null'

test('their waits end, and none of them gets the lock', async () => {
  const api = await LiveApi.start()
  const sockets = []
  try {
    const holder = await api.send('POST /v1/locks/job?ttl=1h')
    const { cursor } = (await api.send('GET /v1/changes?prefix=quiet')).json
    const requests = [
      ...new Array(5).fill('POST /v1/locks/job?ttl=1h&wait=1h HTTP/1.1'),
      'GET /v1/kv/quiet?wait=1h HTTP/1.1\r\nIf-None-Match: "0"',
      `GET /v1/changes?prefix=quiet&after=${cursor}&wait=1h HTTP/1.1`,
    ]
    const { host, port } = new URL(api.urls[0])
    const rest = `Host: ${host}\r\nAuthorization: Bearer ${api.cluster.access.token}\r\n\r\n`
    for (const request of requests) {
      const socket = connect({ host: '127.0.0.1', port, localAddress: VANISHING })
      sockets.push(socket.on('error', () => undefined))
      socket.write(`${request}\r\n${rest}`)
    }
    const queued = count =>
      until(`${count} are queued`, async () => (await api.clerk.lockInfo('job')).waiting === count)
    await api.untilWaiting(requests.length)
    await queued(5)
    execFileSync('iptables', ['-A', 'INPUT', '-d', VANISHING, '-j', 'DROP'])
    await api.untilWaiting(0)
    await queued(0)
    await api.send('DELETE /v1/locks/job', { 'if-match': holder.etag })
    assert.is((await api.send('POST /v1/locks/job')).status, 200)
  } finally {
    for (const socket of sockets) socket.destroy()
    await api.stop()
  }
})

/** Runs this file in a new namespace, and returns its exit code. */
function runIsolated(): number {
  if (spawnSync('unshare', ['--net', 'sh', '-c', SET_UP]).status !== 0) {
    console.log('SKIPPED: vanished clients: needs root, unshare, ip and iptables')
    return 0
  }
  const self = [process.execPath, ...process.execArgv, process.argv[1]]
  const command = ['--net', 'sh', '-c', `${SET_UP} && exec "$@"`, 'sh', ...self]
  const env = { ...process.env, IS_ISOLATED: 'yes' }
  return spawnSync('unshare', command, { env, stdio: 'inherit' }).status ?? 1
}

if (process.env.IS_ISOLATED !== 'yes') process.exit(runIsolated())

test.run()
