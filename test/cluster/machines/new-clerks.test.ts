// `npm run lab -- handshakes` runs this with 500 Clerks and their default timeout.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ManagedCluster } from '../../support/cluster/managed.ts'
import { callFromNewClerks } from '../../support/cluster/new-clerks.ts'

const test = suite('a deployment with TLS')
const CLERKS = 150
/** One to each of three shardmasters and three replicas, and a probe of each shardmaster. */
const CONNECTIONS_EACH_MAX = 9

test(`${CLERKS} new Clerks at once are all served, over few connections`, async () => {
  const cluster = await ManagedCluster.start()
  try {
    const trusted = cluster.ca
    let connections = 0
    // A Clerk asks for the CAs twice when it is created, and then once for each connection.
    const ca = () => {
      connections += 1
      return trusted
    }
    assert.equal(await callFromNewClerks(CLERKS, () => cluster.clerk({ ca })), [])
    const each = connections / CLERKS - 2
    assert.ok(each <= CONNECTIONS_EACH_MAX, `${each} connections for each Clerk`)
  } finally {
    await cluster.stop()
  }
})

test.run()
