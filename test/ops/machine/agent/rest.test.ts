import '../../../support/steady-clock.ts'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Agent } from '../../../../ops/machine/agent/agent.ts'
import { StateFile } from '../../../../ops/machine/agent/state-file.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'
import { until } from '../../../support/until.ts'

const test = suite('an agent at rest')
runInVirtualTime(test)

test('it reports on, and acts only when its orders or directories change, or a step fails', async () => {
  let orders = { type: 'waiting', reason: 'not yet' }
  let reports = 0
  const server = createServer((_, response) => {
    // Its writes take real time, in which any number of reports pass.
    if (agent.acting === null) reports += 1
    response.end(JSON.stringify(orders))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const folder = mkdtempSync(join(tmpdir(), 'agent-rest-'))
  mkdirSync(join(folder, 'data'))
  const log = () => {}
  const seeds = [`http://127.0.0.1:${server.address().port}`]
  const file = new StateFile(folder)
  const agent = new Agent({
    folder,
    file,
    log,
    machine: { name: 'm1', host: '127.0.0.1', basePort: 4000, zone: '', seeds },
    tls: { loaded: { expiry: {} } },
    peerToken: () => 'peer',
    groups: () => ({}),
    memoryMib: Number.POSITIVE_INFINITY,
  })
  let acts = 0
  const { act } = agent
  agent.act = () => {
    acts += 1
    return act.call(agent)
  }
  const actsInThreeReports = async () => {
    const last = reports + 3
    acts = 0
    await until('three reports', () => reports >= last, Number.POSITIVE_INFINITY)
    return acts
  }
  agent.start()
  try {
    await actsInThreeReports()
    assert.is(await actsInThreeReports(), 0)
    mkdirSync(join(folder, 'data/kv1'))
    writeFileSync(join(folder, 'data/kv1/identity.json'), '{"replica":0}')
    assert.is(await actsInThreeReports(), 1)
    orders = { type: 'refused', reason: 'retired' }
    assert.is(await actsInThreeReports(), 1)
    rmSync(join(folder, 'data/agent.json'))
    assert.ok((await actsInThreeReports()) >= 2)
  } finally {
    await agent.stop()
    server.close().closeAllConnections()
    rmSync(folder, { recursive: true })
  }
})

test.run()
