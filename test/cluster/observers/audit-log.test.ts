// Acts through shardctl, plain HTTP, the relay, a front and the dashboard, on served machines. The
// recording dashboard's machine dies right after it has taken one.

import * as assert from 'uvu/assert'
import { linesIn } from '../../../server/process/act-line.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, type ServedCluster } from '../../support/cluster/served.ts'
import { servedSteps } from '../../support/cluster/served-steps.ts'

const steps = servedSteps('one audit log of served machines', { machines: 3 })
const login = { cookie: '', csrf: '' }
/** The start of each entry that the log must have, once. */
const expected = ['create the cluster', 'turn the balancer on', 'add a group: gid=1']
let recording = 0
let other = 0

function postForm(cluster: ServedCluster, number: number, path: string, form: object) {
  const url = cluster.url(number, 'dashboard')
  const type = { 'content-type': 'application/x-www-form-urlencoded' }
  const body = Buffer.from(`${new URLSearchParams({ ...form, csrf: login.csrf })}`)
  const headers = { origin: url, cookie: login.cookie, ...type }
  return cluster.request(url, path, { method: 'POST', headers, body })
}

/** One act by each way, at this machine. */
async function actAt(cluster: ServedCluster, number: number, name: string): Promise<void> {
  await cluster.shardctl('token', 'create', `${name}-ctl`, '--role', 'reader')
  const form = { name: `${name}-page`, role: 'reader' }
  assert.is((await postForm(cluster, number, '/settings/tokens', form)).status, 200)
  const post = async (url: string, path: string, json?: object): Promise<void> => {
    const headers = { authorization: `Bearer ${cluster.token}`, 'content-type': 'application/json' }
    const request = { method: 'POST', ...(json && { headers, body: JSON.stringify(json) }) }
    assert.is((await cluster.request(url, path, request)).status, 200, path)
  }
  const api = cluster.url(number, 'api')
  await post(api, '/v1/tokens', { name: `${name}-http`, role: 'reader' })
  await post(cluster.url(number, 'agent'), '/v1/agent/override?for=archive')
  await post(api, `/v1/relay/${new URL(cluster.url(number, 0)).host}/v1/trace-pause?seconds=0`)
  expected.push(
    `create a token: name=${name}-ctl`,
    `create the token ${name}-page`,
    `create a token: name=${name}-http`,
    `override readiness: for=archive on=${cluster.host(number)}`,
    `pause tracing: seconds=0 on=shardmaster-${cluster.host(number)}`,
  )
}

async function assertLog(cluster: ServedCluster, number: number): Promise<void> {
  let entries = []
  const isComplete = async (): Promise<boolean> => {
    const { body } = await cluster.request(cluster.url(number, 'dashboard'), '/audit-log.jsonl')
    entries = linesIn(`${body}`).sort((one, next) => one.at - next.at)
    return entries.length >= expected.length && entries.every(({ result }) => result !== 'begun')
  }
  await until('the export is complete', isComplete, PATIENCE_MS)
  assert.equal(
    entries.map(({ what }, index) => what.slice(0, expected[index]?.length)),
    expected,
  )
  for (const entry of entries) {
    const { who, address, result } = entry
    assert.match(
      `${who} ${address} ${result}`,
      /^(admin\S*|shop\S*) 127\.0\.0\.1 (done|accepted)$/,
      entry.what,
    )
  }
}

steps.add("a keyspace's snapshot is logged by its front", async cluster => {
  await cluster.shardctl('keyspace', 'create', 'shop')
  const credentials = await cluster.credentials('shop')
  // The response is one JSON object for each piece of the file.
  const isSent = () =>
    cluster
      .etcd(credentials, 'maintenance/snapshot')
      .then(Boolean, error => error instanceof SyntaxError)
  await until('a front sends a snapshot', isSent, PATIENCE_MS)
  expected.push('create a keyspace: name=shop', 'create a token: name=shop', 'take a snapshot')
})

steps.add(
  "each act is listed once, though the recording dashboard's machine dies",
  async cluster => {
    await cluster.untilFleet('a dashboard records', async ({ machines }) => {
      for (const machine of machines.filter(({ services }) => services.includes('dashboard'))) {
        const number = cluster.numberOf(machine)
        const { status } = await cluster.request(cluster.url(number, 'dashboard'), '/readyz')
        if (status === 200) recording = number
      }
      return recording > 0
    })
    other = (recording % 3) + 1
    const { headers } = await postForm(cluster, other, '/login', { token: cluster.token })
    login.cookie = [headers['set-cookie']].flat()[0].split(';')[0]
    const page = await cluster.request(cluster.url(other, 'dashboard'), '/settings', {
      headers: { cookie: login.cookie },
    })
    login.csrf = /name="csrf" value="([^"]+)"/.exec(page.body)[1]
    expected.push('log in')
    await actAt(cluster, recording, 'before')
    await cluster.kill(recording)
    const records = async () =>
      (await cluster.request(cluster.url(other, 'dashboard'), '/readyz')).status === 200
    await until('the standby takes over', records, PATIENCE_MS)
    await cluster.shardmasters.query()
    await actAt(cluster, other, 'after')
    await assertLog(cluster, other)
  },
)

steps.add('the log stays the same when the first dashboard returns', async cluster => {
  cluster.start(recording)
  await cluster.fullStrength()
  await cluster.untilFleet('both dashboards have copied', ({ machines }) => {
    const services = machines.flatMap(({ last }) => last?.services ?? [])
    return (
      services.filter(one => one.service === 'dashboard' && one.copiedFrom?.length).length === 2
    )
  })
  await assertLog(cluster, recording)
})

steps.run()
