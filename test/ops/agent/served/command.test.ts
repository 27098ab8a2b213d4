// `shardglass serve` as a real process, up to its wait for a cluster.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { suite } from 'uvu'
import { ServedCluster } from '../../../support/cluster/served.ts'
import { prepare } from '../../../support/prepare.ts'

const test = suite('shardglass serve')
let cluster: ServedCluster

prepare(test, async () => {
  cluster = await ServedCluster.init({ machines: 1 })
})
test.after(() => cluster?.stop())

async function refusal(flags: readonly string[], env = {}): Promise<string> {
  const agent = cluster.start(2, flags, env)
  agent.output = ''
  await assert.rejects(cluster.untilLive(2), /has ended/)
  assert.equal(await agent.gone(), 78, agent.output)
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
  assert.match(await refusal(['--data', cluster.home(1)]), /--data: .* is in use/)
  assert.equal(await cluster.shutDown(1), 0)
})

test.run()
