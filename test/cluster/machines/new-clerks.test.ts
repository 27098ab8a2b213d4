// `npm run lab -- handshakes` runs this with 500 Clerks, and counts their connections. That count
// depends on the machine's speed here, so server/tls/slow-nodes.test.ts bounds it in virtual time.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ManagedCluster } from '../../support/cluster/managed.ts'
import { callFromNewClerks } from '../../support/cluster/new-clerks.ts'

const test = suite('a deployment with TLS')
const CLERKS = 100

test(`${CLERKS} new Clerks at once are all served`, async () => {
  const cluster = await ManagedCluster.start()
  try {
    assert.equal(await callFromNewClerks(CLERKS, () => cluster.clerk()), [])
  } finally {
    await cluster.stop()
  }
})

test.run()
