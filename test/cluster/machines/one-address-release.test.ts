// shardctl with only a load balancer before the shardmasters of a release that cannot relay.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ManagedCluster } from '../../support/cluster/managed.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { HiddenAddresses } from '../../support/network/hidden-addresses.ts'
import { type LoadBalancer, loadBalancer } from '../../support/network/load-balancer.ts'
import { prepare } from '../../support/prepare.ts'
import { releaseRoot } from '../../support/releases/releases.ts'

const test = suite('one address of an earlier release')
let cluster: ManagedCluster
let balancer: LoadBalancer

prepare(test, async () => {
  cluster = await ManagedCluster.start({ root: releaseRoot('5b299278') })
  balancer = await loadBalancer([cluster.url(1, 0)])
})
test.after(async () => {
  balancer?.close()
  await cluster?.stop()
})

const FIREWALLS = {
  'the load balancer': ({ port }) => !balancer.url.endsWith(`:${port}`),
  'one machine': ({ host }) => host !== cluster.host(1),
}

for (const [open, isHidden] of Object.entries(FIREWALLS)) {
  test(`with only ${open} in reach, nothing is called dead`, async () => {
    const hidden = new HiddenAddresses(isHidden)
    const access = ['--token', cluster.token, '--tls-ca', join(cluster.admin, 'ca.crt')]
    const flags = ['--shardmasters', balancer.url, '--timeout', '60', ...access]
    for (const command of ['health', 'status', 'recover']) {
      const { out, err } = await runShardctl([...flags, command])
      assert.match(out + err, 'Cannot reach', out + err)
      assert.not.match(out + err, /\bdown\b|unreachable\W+no|lost quorum|recover/, out + err)
    }
    hidden.close()
  })
}

test.run()
