// A cleanup job deletes two replicas' directories, and then the recording machine dies.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, type ServedCluster } from '../../support/cluster/served.ts'
import { servedSteps } from '../../support/cluster/served-steps.ts'

const steps = servedSteps('causes that exist only in logs', { machines: 3, groups: 2 })
const BOTH_GONE = /(?:.*directory has gone: restarting it empty replica=kv\d){2}/
let cookie = ''
let href = ''

/** The JSON of a page; null while no dashboard serves it. */
async function read(cluster: ServedCluster, number: number, path: string) {
  const url = cluster.url(number, 'dashboard')
  const { status, body } = await cluster.request(url, path, { headers: { cookie } })
  return status === 200 ? JSON.parse(body) : null
}

async function logIn(cluster: ServedCluster): Promise<boolean> {
  const url = cluster.url(1, 'dashboard')
  const { headers } = await cluster.request(url, '/login', {
    method: 'POST',
    headers: { origin: url, 'content-type': 'application/x-www-form-urlencoded' },
    body: Buffer.from(`${new URLSearchParams({ token: cluster.token })}`),
  })
  cookie = [headers?.['set-cookie'] ?? []].flat()[0]?.split(';')[0] ?? ''
  return cookie !== ''
}

steps.add('a token that shardctl makes is in the audit log and the timeline', async cluster => {
  await cluster.fullStrength([1, 2])
  await until('a login', () => logIn(cluster), PATIENCE_MS)
  await cluster.shardctl('token', 'create', 'shop', '--role', 'writer')
  const isListed = async () => (await read(cluster, 1, '/timeline.json?kind=token'))?.events.length
  await until('the timeline has it', isListed, PATIENCE_MS)
  const { audit } = await read(cluster, 1, '/settings.json')
  assert.is(audit[0].what, 'create a token: name=shop role=writer')
})

steps.add('the deleted directories are named after their replicas have healed', async cluster => {
  for (const gid of [1, 2])
    rmSync(join(cluster.home(gid + 1), `data/kv${gid}`), { recursive: true, maxRetries: 5 })
  const isNamed = async () => {
    const notes = (await read(cluster, 1, '/overview.json'))?.verdict.notes ?? []
    return notes.some(({ text }) => BOTH_GONE.test(text))
  }
  await until('the overview names them', isNamed, PATIENCE_MS)
  await cluster.fullStrength([1, 2])
  // It exits with 1 for as long as there is a warning.
  const isPrinted = async () => BOTH_GONE.test(await cluster.shardctl('health').catch(() => ''))
  await until('shardctl health names them', isPrinted, PATIENCE_MS)
  href = (await read(cluster, 1, '/overview.json')).incidents[0].href
})

steps.add("the incident's page outlasts the recording machine", async cluster => {
  let recording = 0
  const { machines } = await cluster.fullStrength([1, 2])
  for (const machine of machines.filter(({ services }) => services.includes('dashboard'))) {
    const number = cluster.numberOf(machine)
    const { status } = await cluster.request(cluster.url(number, 'dashboard'), '/readyz')
    if (status === 200) recording = number
  }
  await cluster.kill(recording)
  const isTold = async () => {
    const incident = await read(cluster, (recording % 3) + 1, `${href}.json`)
    return BOTH_GONE.test(incident?.story.cause ?? '')
  }
  await until('the standby tells it', isTold, PATIENCE_MS)
})

steps.run()
