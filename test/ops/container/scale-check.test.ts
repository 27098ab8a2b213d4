// `shardglass check-scale` against stand-ins for an agent and a shardmaster, which demand a
// machine's certificate as the real ones do. test/cluster/served/scaling.test.ts has a real cluster.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { FOUNDING_PATH } from '../../../ops/machine/agent/founding/listed-machines.ts'
import { blankVolume } from '../../../ops/machine/agent/founding/volume.ts'
import {
  bundleOf,
  joinTokensOf,
  peerTokenOf,
  readClusterSecret,
} from '../../../ops/machine/agent/served/cluster-secret.ts'
import { checkScale, WOULD_STOP_MACHINES } from '../../../ops/machine/deploy/scale-check.ts'
import { secret as writeSecret } from '../../../ops/machine/deploy/secret.ts'
import { issueCertificate } from '../../../ops/machine/provision/x509.ts'
import { dashboardToken } from '../../../server/http/gate/auth.ts'
import { fleetOf, machineView } from '../../support/core/fleet-views.ts'

const test = suite('the check of a lower count')
const HOST = '127.0.0.1'
const folder = mkdtempSync(join(tmpdir(), 'scale-check-'))
await writeSecret(['--out', join(folder, 'prod')])
const secretFile = join(folder, 'prod/cluster.secret')
const secret = readClusterSecret(secretFile)
let standing = null
let fleet = null

const tls = { ...issueCertificate(secret.cas[0], HOST, { days: 1 }), ca: bundleOf(secret) }
const server = createServer({ ...tls, requestCert: true }, ({ url, headers }, response) => {
  const isAgent = url === FOUNDING_PATH
  const reader = dashboardToken(peerTokenOf(secret.keys[0].seed, { cluster: 'prod' }))
  const token = isAgent ? joinTokensOf(secret)[0] : reader
  response.writeHead(headers.authorization === `Bearer ${token}` ? 200 : 401, {
    'content-type': 'application/json',
  })
  response.end(JSON.stringify(isAgent ? standing : fleet))
})
await once(server.listen(0, HOST), 'listening')
const { port } = server.address()

test.before.each(() => {
  const shardmasters = [`https://${HOST}:${port}`]
  const founding = { id: 'prod', shards: 1, machines: [], volumes: [], shardmasters }
  standing = {
    volume: { ...blankVolume('volume'), stage: 'member', founding },
    address: { name: HOST, host: HOST, basePort: port, zone: '' },
    join: [],
    isAdmitted: true,
    isLive: true,
    shardmasters,
    seeker: null,
  }
})
test.after(() => {
  server.close()
  rmSync(folder, { recursive: true })
})

/** `other`: the fields of the machine kv-3.peers, which is not kept. */
function check(other: object, ...flags: readonly string[]) {
  const machine = (name: string, id: string, more = {}) =>
    machineView(name, 0, [0], { id: id.repeat(16), last: null, ...more })
  fleet = fleetOf([machine(HOST, 'a'), machine('kv-3.peers', 'b', other)])
  return checkScale(['--keep', `${HOST}:${port}`, '--secret-file', secretFile, ...flags])
}

test('a machine may go once it is retired, and not before', async () => {
  assert.equal((await check({ state: 'retired' })).code, 0)
  for (const state of ['active', 'decommissioning']) {
    const { code, text } = await check({ state }, '--within', '.peers')
    assert.equal(code, WOULD_STOP_MACHINES)
    assert.match(text, /shardctl machine decommission kv-3\.peers --wait$/)
  }
})

test('a machine outside the domain is not considered', async () => {
  assert.equal((await check({}, '--within', '.elsewhere')).code, 0)
})

test('a silent machine in service, or machines without a cluster, give no approval', async () => {
  await assert.rejects(check({ silentMs: 60_000 }), /decommission kv-3\.peers/)
  Object.assign(standing, { volume: blankVolume('volume'), isAdmitted: false, isLive: false })
  await assert.rejects(check({ state: 'retired' }), /cannot list the machines: .*no cluster/)
})

test.run()
