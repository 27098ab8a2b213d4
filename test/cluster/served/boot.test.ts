// Machines under `shardglass serve` on networks of each address family, and with volumes that are
// mounted late. boot-story.ts has the steps, which need namespaces of their own.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { noRoomReason } from '../../lab/chaos/isolation.ts'

const test = suite('a boot of served machines')
const STORY = join(import.meta.dirname, 'boot-story.ts')

for (const [claim, ...args] of [
  ['all machines start from volumes that are mounted late', 'ipv6-names', 'all-late'],
  [
    'a machine that has joined from its mount point returns to its volume',
    'dual-stack',
    'one-late',
  ],
  ['IPv6 addresses form a cluster', 'ipv6-addresses'],
  ['names form a cluster where IPv6 is disabled', 'ipv6-disabled'],
])
  test(`${claim} (${args[0]})`, () => {
    const reason = noRoomReason()
    if (reason !== null) return console.log(`\nSKIPPED: ${claim}: ${reason}`)
    const { status } = spawnSync(process.execPath, ['--import', 'tsx', STORY, ...args], {
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    assert.is(status, 0)
  })

test.run()
