// `shardglass serve` as a real process, up to its wait for a cluster.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { ServedCluster } from '../../../../support/cluster/served.ts'
import { runShardctl } from '../../../../support/cluster/shardctl.ts'
import { prepare } from '../../../../support/prepare.ts'

const test = suite('shardglass serve')
const EARLY_BOOT = join(import.meta.dirname, '../early-boot.cjs')
let cluster: ServedCluster

prepare(test, async () => {
  cluster = await ServedCluster.init({ machines: 1 })
})
test.after(() => cluster?.stop())

async function refusal(flags: readonly string[], env = {}, code = 78): Promise<string> {
  const agent = cluster.start(2, flags, env)
  agent.output = ''
  await assert.rejects(cluster.untilLive(2), /has ended/)
  assert.equal(await agent.gone(), code, agent.output)
  return agent.output
}

test('a bad setting ends it with a message that names the setting', async () => {
  const token = join(cluster.admin, 'admin.token')
  for (const name of ['SHARDGLASS_READS', 'SHARDGLASS_KEEP_DAYS', 'SHARDGLASS_HOSTS'])
    assert.match(await refusal([], { [name]: 'many' }), new RegExp(`${name} must be`))
  for (const flag of ['--secret-file', '--data', '--tls-dir']) {
    const output = await refusal([flag, token])
    assert.match(output, new RegExp(`${flag}: .*admin.token`))
    assert.ok(!output.includes(cluster.token))
  }
})

test('a cause that may pass at boot ends it with 75', async () => {
  const [missing, empty, fault] = ['missing', 'empty', 'fault'].map(name =>
    join(cluster.folder, name),
  )
  writeFileSync(empty, '')
  const env = { NODE_OPTIONS: `--require ${EARLY_BOOT}`, EARLY_BOOT: fault }
  for (const [flags, simulated, reason] of [
    [['--secret-file', missing], '', /--secret-file: \S+ does not exist/],
    [['--secret-file', empty], '', /--secret-file: \S+ is empty/],
    [['--tls-dir', missing], '', /--tls-dir: \S+ does not exist/],
    [[], 'clock -3', /its CA is not valid before/],
    [[], `closed ${cluster.home(2)}`, /--data: .*mount its volume/],
    [[], 'listen EADDRINUSE', /is in use/],
  ]) {
    rmSync(cluster.home(2), { recursive: true, force: true })
    mkdirSync(cluster.home(2))
    writeFileSync(fault, simulated)
    assert.match(await refusal(flags, env, 75), reason)
  }
})

test('a misspelt variable is named in a warning', async () => {
  const env = { SHARDGLASS_LOG_FROMAT: 'json', SHARDGLASS_SERVICE_HOST: cluster.host(9) }
  const output = await refusal(['--data', cluster.secretFile], env)
  assert.match(output, /SHARDGLASS_LOG_FROMAT is not a setting/)
  assert.doesNotMatch(output, /SERVICE_HOST/)
})

test("it starts among Kubernetes' variables without a home, and locks its volume", async () => {
  const [link, missing] = [`tcp://${cluster.host(9)}:1`, join(cluster.folder, 'missing')]
  cluster.start(1, ['--join', `${cluster.host(1)}:${cluster.basePort}`], {
    ...{ SHARDGLASS_PORT: link, SHARDGLASS_BASE_PORT: link, SHARDGLASS_ZONE: '' },
    ...{ HOME: missing, TMPDIR: missing },
  })
  await cluster.untilLive(1)
  assert.match(await refusal(['--data', cluster.home(1)], {}, 75), /--data: .* is in use/)
  assert.equal(await cluster.shutDown(1), 0)
})

test('a waiting machine starts from a volume that appears, and create refuses', async () => {
  const founding = { id: 'old', shards: 1, machines: [], volumes: [], shardmasters: [] }
  const shardmasters = [cluster.url(1, 0)]
  const saved = { id: 'v', stage: 'member', founding, revision: 1, shardmasters }
  const [volume, text] = [
    join(cluster.folder, 'volume'),
    JSON.stringify({ format: 1, volume: saved }),
  ]
  mkdirSync(join(volume, 'data'), { recursive: true })
  writeFileSync(join(volume, 'data/founding.json'), text)
  // The link changes at once, as a mount point does.
  const link = join(cluster.folder, 'link')
  symlinkSync(cluster.home(1), link)
  cluster.start(1, ['--data', link])
  await cluster.untilUnready(1, 'mount its data folder')
  symlinkSync(volume, `${link}.new`)
  renameSync(`${link}.new`, link)
  // Its API port stays closed, since no cluster admits it.
  cluster.address = cluster.url(1, 'agent')
  const { code, err } = await runShardctl([...cluster.access, 'create', '--wait-seconds', '90'])
  assert.match(err, /has data of cluster old, which has been created already/)
  assert.equal(code, 4)
  assert.equal(readFileSync(join(volume, 'data/founding.json'), 'utf8'), text)
  assert.equal(await cluster.shutDown(1), 0)
})

test.run()
