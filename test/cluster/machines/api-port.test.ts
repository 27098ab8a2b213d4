// The API port of real machines, with and without replicas, and a group with an id above 99.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, type ServedCluster } from '../../support/cluster/served.ts'
import { servedSteps } from '../../support/cluster/served-steps.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import { GO_MODULE, isInstalled, PYTHON_PACKAGE, shell } from '../../support/languages.ts'

const steps = servedSteps('the API port and group 150', {})
const [BUSY, SPARE] = [2, 4]
/** The port index that group 150 gets while it is free. */
const PORT_150 = 49

/** A new route belongs here or in ops/machine/agent/cluster-paths.ts. */
const ABOUT_ONE_REPLICA =
  /^\/metrics|^\/v1\/(status|acts|host|leader|drain|links|defrag|recover|restore|backup|clients|top|instances|deep-trace|trace-pause)(\/|$)/

/** The body of the first response with this status. A loaded cluster may be between leaders. */
async function served(cluster: ServedCluster, url: string, path: string, status = 200, more = {}) {
  let answer = null
  const isServed = async () => {
    answer = await cluster.request(url, path, more)
    return answer.status === status
  }
  await until(`${status} for ${url}${path}`, isServed, PATIENCE_MS)
  return `${answer.body}`
}

function shardctlAt(cluster: ServedCluster, number: number, ...args: string[]): Promise<string> {
  const access = [
    '--token-file',
    join(cluster.admin, 'admin.token'),
    '--tls-ca',
    join(cluster.admin, 'ca.crt'),
  ]
  return shardctlSays(
    ['--shardmasters', cluster.url(number, 'api'), ...access, '--timeout', '120', ...args],
    {},
  )
}

steps.add('a machine opens the port once another program has left it', async cluster => {
  // The new machine stays without replicas. While its volume is empty, it needs the port to start.
  await cluster.shardctl('repair', 'pause')
  cluster.start(SPARE)
  await cluster.untilFleet('it is admitted', ({ machines }) => Boolean(machines[SPARE - 1]?.last))
  await cluster.shutDown(SPARE)
  const holder = createServer()
    .listen(cluster.basePort + 100, cluster.host(SPARE))
    .unref()
  await once(holder, 'listening')
  const agent = cluster.start(SPARE)
  await until('the log line', () => agent.output.includes('cannot open the API port'), PATIENCE_MS)
  const isReported = ({ machines }) => machines.some(({ last }) => last?.isApiPortClosed)
  await cluster.untilFleet('the closed port is reported', isReported)
  holder.close()
  await cluster.untilFleet('the port is open', view => !isReported(view))
  await served(cluster, cluster.url(SPARE, 'api'), '/readyz')
})

steps.add('HTTP, the Clerk and shardctl need only that port', async cluster => {
  for (const number of [BUSY, SPARE]) {
    const url = cluster.url(number, 'api')
    await served(cluster, url, '/v1/kv/port', 204, { method: 'PUT', body: url })
    assert.is(await served(cluster, url, '/v1/kv/port'), url)
    assert.match(await served(cluster, url, '/v1/keys?prefix=port'), '"port"')
    assert.is(JSON.parse(await served(cluster, url, '/v1/sizes?prefix=port')).prefix, 'port')
    assert.match(await served(cluster, url, '/v1/machines'), cluster.host(SPARE))
    for (const path of ['/v1/kv/port', '/v1/config'])
      await served(cluster, url, path, 401, { headers: {} })
    const ports = number === SPARE ? 'has no replica' : `kv1 on ${cluster.basePort + 101}`
    assert.match(await served(cluster, url, '/v1/status', 404), ports)
    await cluster.routingClerk({ shardmasters: [url] }).put('port', `clerk ${number}`)
    assert.match(await shardctlAt(cluster, number, 'get', 'port'), `clerk ${number}`)
  }
})

const GO_PROGRAM = `package main
import ("context"; "fmt"; "shardglass")
func main() { fmt.Println(shardglass.Put(context.Background(), "go", []byte("from Go"))) }`

steps.add('so do curl, the Python and Go clients, and a backup', async cluster => {
  const [url, main] = [cluster.url(SPARE, 'api'), join(cluster.folder, 'main.go')]
  await shardctlAt(cluster, SPARE, 'backup', join(cluster.folder, 'backup'))
  if (!['curl', 'python3', 'go'].every(program => isInstalled(program))) return
  const ca = join(cluster.admin, 'ca.crt')
  const variables = {
    SHARDGLASS_URL: url,
    SHARDGLASS_TOKEN: cluster.token,
    SSL_CERT_FILE: ca,
    no_proxy: '*',
  }
  writeFileSync(main, GO_PROGRAM)
  assert.match(await shell(`go run ${main}`, GO_MODULE, variables), '<nil>')
  await shell(
    `python3 -B -c 'import shardglass as s; s.put("py", s.get("go"))'`,
    PYTHON_PACKAGE,
    variables,
  )
  const curl = `curl -sS --retry 9 --cacert ${ca} -H "Authorization: Bearer $SHARDGLASS_TOKEN"`
  assert.match(await shell(`${curl} ${url}/v1/kv/py`, cluster.folder, variables), 'from Go')
})

steps.add('its description has each route that is not about one replica', async cluster => {
  const read = async (url: string) => JSON.parse(await served(cluster, url, '/openapi.json'))
  const whole = await read(cluster.url(SPARE, 'api'))
  for (const gid of [0, 1]) {
    const { paths, components } = await read(cluster.url(BUSY, gid))
    for (const path of Object.keys(paths))
      assert.is(path in whole.paths, !ABOUT_ONE_REPLICA.test(path), path)
    const { Status: _, ...schemas } = components.schemas
    assert.equal({ ...whole.components.schemas, ...schemas }, whole.components.schemas)
  }
  const operations = Object.values(whole.paths).flatMap(Object.values)
  assert.is(new Set(operations.map(({ operationId }) => operationId)).size, operations.length)
  assert.match(await served(cluster, cluster.url(BUSY, 'api'), '/docs'), /v1\/atomic.*v1\/config/s)
})

steps.add('group 150 joins, and its replica is drained, moved and forwarded', async cluster => {
  const shardctl = (...args: string[]) => shardctlAt(cluster, SPARE, ...args)
  assert.match(await shardctl('group', 'add', '150'), 'base port + 149')
  await cluster.settled([1, 150])
  assert.match(await shardctl('members'), `kv150-${cluster.host(SPARE)}`)
  await shardctl('machine', 'drain', cluster.host(SPARE))
  const old = cluster.url(SPARE, PORT_150)
  const { replica, isDraining } = JSON.parse(await served(cluster, old, '/v1/status'))
  assert.ok(isDraining)
  const { machines } = await cluster.shardmasters.machines()
  const free = machines.find(({ replicas }) => !replicas.some(({ gid }) => gid === 150))
  await shardctl('members', 'replace', `150/${replica}`, free.name)
  assert.match(await served(cluster, old, '/v1/status', 503), 'has moved')
  for (const url of [old, cluster.url(SPARE, 'api')])
    assert.is(await served(cluster, url, '/v1/kv/port'), `clerk ${SPARE}`)
})

steps.run()
