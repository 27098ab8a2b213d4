// The port and the file of a machine that waits for a cluster.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  AWAITS_ADMISSION,
  AWAITS_CLUSTER,
} from '../../../../../ops/cluster-state/reach/waiting-signs.ts'
import {
  FOUNDING_PATH,
  ListedMachines,
} from '../../../../../ops/machine/agent/founding/listed-machines.ts'
import { Participant } from '../../../../../ops/machine/agent/founding/participant.ts'
import { CREATE_PATH } from '../../../../../ops/machine/agent/founding/round.ts'
import { VolumeFile } from '../../../../../ops/machine/agent/founding/volume-file.ts'
import { openWaitingPort } from '../../../../../ops/machine/agent/founding/waiting-ports.ts'
import { createAuth, hashToken } from '../../../../../server/http/gate/auth.ts'
import type { HttpServer } from '../../../../../server/http/server.ts'
import { ModelMachines, REQUEST } from './model.ts'

const test = suite('a waiting machine')
let data: string
let file: VolumeFile
let server: HttpServer

test.before.each(async () => {
  data = fs.mkdtempSync(join(tmpdir(), 'founding-'))
  file = new VolumeFile(data)
  const joinTokens = () => ['join'] as const
  const self = new ModelMachines(1).standings[0].address
  const secret = { record: { revision: 0 } }
  const listed = new ListedMachines([], joinTokens)
  const tokens = ['admin', 'writer'].map(role => ({ name: role, role, hash: hashToken(role) }))
  server = await openWaitingPort({
    address: { host: '127.0.0.1', port: 0 },
    auth: createAuth({ tokens, peerTokens: () => [] }),
    routes: new Participant({ self, file, listed, joinTokens, secret, log: () => {} }).routes,
    reason: () => 'no cluster',
    onFault: console.error,
  })
})
test.after.each(async () => {
  await server.close({ graceMs: 0 })
  fs.rmSync(data, { recursive: true, force: true })
})

async function call(method: string, path: string, token: string, body?: object) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const request = { method, headers, body: JSON.stringify(body) }
  const response = await fetch(`http://127.0.0.1:${server.port}${path}`, request)
  return { ...(await response.json()), status: response.status }
}

function accept(token: string) {
  const [{ order }] = new ModelMachines(1).create().orders
  return call('PUT', FOUNDING_PATH, token, { ...order, volume: file.volume.id })
}

test('it is live, and gives its reason on every other path', async () => {
  assert.is((await call('GET', '/healthz', '')).status, 200)
  for (const path of ['/readyz', '/readyz/rollout', '/v1/kv/key']) {
    const { status, detail } = await call('GET', path, 'admin')
    assert.equal([status, detail], [503, 'no cluster'])
  }
})

test('its metric says what it waits for', async () => {
  const raised = async () =>
    (await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text()).match(/^\w.* 1$/gm)
  assert.equal(await raised(), [AWAITS_CLUSTER])
  await accept('admin')
  file.save({ ...file.volume, stage: 'member' })
  assert.equal(await raised(), [AWAITS_ADMISSION])
})

test('only the secret reads its standing, and only an admin founds', async () => {
  assert.is((await call('GET', `${FOUNDING_PATH}?seeker=m7`, 'writer')).status, 403)
  assert.is((await call('GET', FOUNDING_PATH, 'join')).seeker, null)
  assert.is((await call('GET', `${FOUNDING_PATH}?seeker=m7`, 'join')).seeker, 'm7')
  for (const [token, status] of Object.entries({ join: 401, writer: 403 })) {
    assert.is((await accept(token)).status, status)
    assert.is((await call('POST', CREATE_PATH, token, REQUEST)).status, status)
  }
  assert.is(file.volume.stage, 'blank')
})

test('it accepts a founding only once that is on its disk', async () => {
  const obstacle = join(data, 'founding.json.new')
  fs.mkdirSync(obstacle)
  assert.match((await accept('admin')).detail, 'cannot write to the data folder')
  assert.is(file.volume.stage, 'blank')
  fs.rmdirSync(obstacle)
  const { volume } = await accept('admin')
  assert.is(volume.stage, 'accepted')
  assert.equal(new VolumeFile(data).volume, volume)
})

test('it neither gives its standing nor takes an order once other data has appeared', async () => {
  fs.writeFileSync(join(data, 'founding.json'), 'of the volume')
  for (const { status, detail } of [
    await call('GET', FOUNDING_PATH, 'join'),
    await accept('admin'),
  ])
    assert.equal([status, detail], [503, 'its data folder has changed since it was read'])
  assert.is(fs.readFileSync(join(data, 'founding.json'), 'utf8'), 'of the volume')
})

test('data without a readable founding.json does not count as blank', () => {
  fs.writeFileSync(join(data, 'agent.json'), '{}')
  assert.throws(() => new VolumeFile(data), /no founding.json that names its cluster/)
  fs.renameSync(join(data, 'agent.json'), join(data, 'founding.json'))
  assert.throws(() => new VolumeFile(data), /cannot read/)
})

test.run()
