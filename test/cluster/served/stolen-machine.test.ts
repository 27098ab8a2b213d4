// The procedure of docs/operate/tls.md for a stolen machine, which keeps running, under load. Then
// the shardmasters lose their data, and are founded again without an admin folder.

import assert from 'node:assert/strict'
import { copyFileSync, cpSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { refound } from '../../../ops/machine/deploy/refound.ts'
import { secret } from '../../../ops/machine/deploy/secret.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { dashboardToken } from '../../../server/http/gate/auth.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a stolen machine under serve')
let cluster: ServedCluster
let stolenToken: string

const secretOf = (number: number): string => join(cluster.folder, `${number}.secret`)
const start = (number: number) => cluster.start(number, ['--secret-file', secretOf(number)])
const fileOf = (number: number, path: string): string =>
  readFileSync(join(cluster.home(number), path), 'utf8').trim()

const folderOfStep = (step: number): string => join(cluster.folder, `step-${step}`)

function deliver(number: number, from: string = cluster.secretFile): void {
  copyFileSync(from, `${secretOf(number)}.new`)
  renameSync(`${secretOf(number)}.new`, secretOf(number))
}

function rotate(step: number, ...flags: string[]): Promise<readonly string[]> {
  const common = ['--out', cluster.admin, '--shardmasters', cluster.apiUrl]
  return secret([...common, '--without', cluster.host(3), '--rotate', `${step}`, ...flags])
}

async function adopt(number: number, revision: number): Promise<void> {
  deliver(number)
  const isAdopted = async (): Promise<boolean> => {
    const answer = await cluster.request(cluster.url(number, 'agent'), '/v1/agent/secret')
    return answer.status === 200 && JSON.parse(answer.body).revision === revision
  }
  await until(`machine ${number} has step ${revision}`, isAdopted, PATIENCE_MS)
}

/** Whether each port of the target accepts the token, with the holder's certificate. */
async function accepted(token: string, holder: number, target = 1): Promise<boolean[]> {
  const [cert, key] = ['tls/node.crt', 'tls/node.key'].map(path => fileOf(holder, path))
  const connections = new Connections({ perNode: 1, tls: { ca: cluster.ca, cert, key } })
  const headers = { authorization: `Bearer ${token}` }
  const answers = await Promise.all(
    ['agent', 0, 1].map(port => {
      const request = {
        method: 'GET',
        path: port === 'agent' ? '/v1/agent' : '/v1/members',
        headers,
      }
      return connections.exchange(cluster.url(target, port), request, { timeoutMs: PATIENCE_MS })
    }),
  )
  await connections.close()
  return answers.map(({ status }) => status === 200)
}

prepare(test, async () => {
  cluster = await ServedCluster.init()
  for (const number of cluster.founders) deliver(number)
  cluster.founders.forEach(start)
  for (const number of cluster.founders) await cluster.untilLive(number)
  await cluster.shardctl('create', '--shards', '6')
  await cluster.settled()
  await cluster.shardctl('put', 'kept', 'value')
})
test.after(() => cluster?.stop())

test('a rotation fails no write, and afterwards nothing of the old secret is accepted', async () => {
  const create = async (name, role) =>
    (await cluster.shardmasters.tokens.create({ name, role })).token
  const peerToken = fileOf(3, 'peer.token')
  stolenToken = cluster.token
  const old = [peerToken, dashboardToken(peerToken), cluster.token, await create('added', 'admin')]
  for (const token of old) assert.deepEqual(await accepted(token, 3), [true, true, true])
  const backup = join(cluster.folder, 'before.backup')
  const preview = (...flags) => cluster.shardctl('restore', backup, '--dry-run', ...flags)
  await cluster.shardctl('backup', backup)
  await assert.rejects(preview(), /not empty/)
  await cluster.shardctl('machine', 'drain', cluster.host(3))
  const writers = new Writers(cluster.clerk({ token: await create('app', 'writer') }), 1)
  try {
    for (const step of [1, 2, 3, 4, 5]) {
      await rotate(step)
      cpSync(cluster.admin, folderOfStep(step), { recursive: true })
      await adopt(1, step)
      await assert.rejects(rotate(step + 1), new RegExp(`${cluster.host(2)}: it uses an earlier`))
      const before = writers.acknowledged
      await until('writes go on', () => writers.acknowledged > before + 10, PATIENCE_MS)
      await adopt(2, step)
    }
    const lines = await rotate(6, '--revoke-tokens', '--keep-tokens', 'app')
    assert.match(lines.join('\n'), /Tokens revoked: .*added/)
  } finally {
    await writers.stop()
  }
  await assert.rejects(preview(), /the secret was rotated .* give --no-tokens/)
  await assert.rejects(preview('--tokens'), /not empty/)
  await cluster.shardctl('backup', backup)
  await assert.rejects(preview(), /not empty/)
  assert.deepEqual([await writers.check(), writers.unknown, writers.refused], [[], 0, 0])
  assert.deepEqual(await accepted(fileOf(1, 'peer.token'), 2), [true, true, true])
  assert.deepEqual(await accepted(fileOf(1, 'peer.token'), 3), [false, false, false])
  for (const token of old) assert.deepEqual(await accepted(token, 2), [false, false, false])
})

test('a machine that missed the rotation returns once it has the new secret', async () => {
  deliver(3)
  await cluster.settled()
  const targets = await cluster.request(cluster.url(3, 'api'), '/v1/targets')
  assert.equal(targets.status, 200)
})

test('the secret of step 4 revives nothing on a running machine, a restarted or an empty one', async () => {
  const outdated = ['--out', folderOfStep(4), '--shardmasters', cluster.apiUrl, '--rotate', '5']
  await assert.rejects(secret(outdated), /is an outdated copy of the folder/)
  for (const number of cluster.founders) deliver(number, join(folderOfStep(4), 'cluster.secret'))
  await cluster.shutDown(2)
  start(2)
  await cluster.settled()
  await cluster.wipe(3)
  start(3)
  const isNamed = async (): Promise<boolean> => {
    const { machines } = await cluster.shardmasters.machines()
    const present = machines.filter(({ state }) => state !== 'retired')
    return present.length === 3 && present.every(({ last }) => last?.hasStaleCredentials)
  }
  await until('all machines report the older secret', isNamed, PATIENCE_MS)
  await cluster.settled()
  for (const number of cluster.founders) {
    assert.deepEqual(await accepted(stolenToken, 1, number), [false, false, false])
    assert.deepEqual(await accepted(cluster.token, 1, number), [true, true, true])
    deliver(number)
  }
})

test('shardmasters without data are founded again from --join, the token and the CA', async () => {
  await Promise.all(cluster.founders.map(number => cluster.shutDown(number)))
  for (const number of cluster.founders) {
    rmSync(join(cluster.home(number), 'data/shardmaster'), { recursive: true })
    start(number)
  }
  for (const number of cluster.founders) await cluster.untilLive(number)
  const names = cluster.founders.map(number => `${cluster.host(number)}:${cluster.basePort}`)
  const run = (all: string[]) =>
    refound(['--join', all.join(), ...cluster.access.slice(2), '--yes'])
  await assert.rejects(run(names.slice(1)), /must name all machines/)
  assert.match((await run(names)).join('\n'), /Empty shardmasters run/)
  assert.match(await cluster.shardctl('recover', '--yes'), /available again/)
  assert.match(await cluster.shardctl('get', 'kept'), /value/)
})

test.run()
