// `shardctl health` through stand-ins for API ports, while a host is frozen or the groups change.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { roleOf } from '../../../../ops/monitoring/alerts/scrape.ts'
import { RELAY_HEADER, RELAY_PATH } from '../../../../server/client/relay/protocol.ts'
import { targetsOf } from '../../../../server/runtime/discovery/targets-route.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { simulatedScrape } from '../../../support/dashboard/simulated-metrics.ts'
import { simulated } from '../../../support/dashboard/simulated-nodes.ts'
import { HiddenAddresses } from '../../../support/network/hidden-addresses.ts'
import { loopbackCertificate } from '../../../support/network/tls-files.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'

const test = suite('shardctl health in a cluster that is frozen in part, or changes')
const folder = mkdtempSync(join(tmpdir(), 'health-'))
const tlsCa = join(folder, 'ca.crt')
const ca = createCa()
writeFileSync(tlsCa, ca.cert)
test.after(() => rmSync(folder, { recursive: true }))
runInVirtualTime(test)

/** Only the API ports can be reached, and they relay to these addresses. */
const urlOf = (gid, replica) => `https://127.0.0.1:${4100 + 10 * gid + replica}`
const urlsOf = gid => [0, 1, 2].map(replica => urlOf(gid, replica))

class Site {
  cluster = simulated(16, 1)
  /** The URLs of the API ports and replicas that accept requests, and never respond. */
  frozen = new Set()
  /** Called after each list of the targets. */
  onListed = () => {}
  private readonly ports = [0, 1].map(() =>
    createServer(loopbackCertificate(ca), (request, response) => this.serve(request, response)),
  )

  async health(prepare: (entries: string[]) => void) {
    await Promise.all(this.ports.map(port => once(port.listen(0, '127.0.0.1'), 'listening')))
    const open = this.ports.map(port => port.address().port)
    const entries = open.map(port => `https://127.0.0.1:${port}`)
    const hidden = new HiddenAddresses(({ port }) => !open.includes(Number(port)))
    prepare(entries)
    try {
      const flags = ['--shardmasters', entries.join(), '--tls-ca', tlsCa, '--token', 't', '--json']
      const { findings } = JSON.parse((await runShardctl([...flags, 'health'])).out)
      return findings.map(({ condition, nodes }) => [condition, ...nodes].join(' '))
    } finally {
      hidden.close()
      for (const port of this.ports) port.close().closeAllConnections()
    }
  }

  private serve({ url: path, headers }, response): void {
    if (this.frozen.has(`https://${headers.host}`)) return
    if (path.startsWith(RELAY_PATH)) {
      const [host, route] = path.slice(RELAY_PATH.length).split('/')
      const node = `https://${decodeURIComponent(host)}`
      if (this.frozen.has(node)) return
      response.setHeader(RELAY_HEADER, 'passed').end(route === 'metrics' ? this.scrape(node) : '')
      return
    }
    const groups = Object.keys(this.cluster.config.groups).map(gid => [gid, urlsOf(gid)])
    const config = () => ({ groups: Object.fromEntries(groups), addresses: {} })
    const targets = targetsOf({ shardmasters: () => urlsOf(0), config, leavers: () => ({}) })
    response.setHeader(RELAY_HEADER, 'offered').end(JSON.stringify(targets))
    if (path === '/v1/targets') this.onListed()
  }

  private scrape(node: string): string {
    const [url, { gid }] = [...this.cluster.statuses].find(
      ([, { gid, replica }]) => urlOf(gid, replica) === node,
    )
    const { text } = simulatedScrape(this.cluster, { url, role: roleOf(gid) })
    // A counter makes the check scrape twice, as in a real cluster.
    return `${text}\nshardglass_paxos_leader_changes_total 1`
  }
}

test('a frozen host, with its API port, is one replica that is down', async () => {
  const site = new Site()
  const findings = await site.health(([entry]) => site.frozen.add(entry).add(urlOf(1, 2)))
  assert.deepEqual(findings, [`ShardglassReplicaDown ${urlOf(1, 2)}`])
})

/** Lets a group join, with half of the shards, once both ports have made their first lists. */
function joinAfterListing(site: Site, prepare = _cluster => {}): void {
  let lists = 0
  site.onListed = () => {
    if (++lists !== 4) return
    site.cluster = simulated(16, 2)
    prepare(site.cluster)
  }
}

test('shards that move to a group that joins during the check are served', async () => {
  const site = new Site()
  assert.deepEqual(await site.health(() => joinAfterListing(site)), [])
})

test('a shard that does not arrive at that group is not', async () => {
  const site = new Site()
  const loseShard = ({ statuses }) => {
    for (const { gid, machine } of statuses.values()) if (gid === 2) machine.shards.pop()
  }
  const findings = await site.health(() => joinAfterListing(site, loseShard))
  assert.deepEqual(findings, ['ShardglassShardNoOwner'])
})

test.run()
