// The builds of earlier releases are test data for upgrades, rollbacks and old clients.

import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RELEASES, releaseFile, releaseRoot } from '../support/releases/releases.ts'

const test = suite('builds of earlier releases')
const BYTES_MAX = 1_200_000
const VERSIONS = {
  '5bd4582': '0.1.0',
  fa4d86b: '0.1.0',
  '78150234': '0.3.0',
  '5b299278': '0.4.0',
  a3bfd334: '0.5.0',
  '4c12b669': '0.6.0',
}
const SERVERS = [
  'ops/start-shardmaster',
  'ops/start-shardkv',
  'ops/start-archive',
  'dashboard/start',
]

for (const release of RELEASES) {
  test(`the programs of ${release} start with the packages of this checkout`, () => {
    const dist = join(releaseRoot(release), 'dist')
    const output = (program: string, flag: string): string =>
      execFileSync(process.execPath, [join(dist, `${program}.js`), flag], { encoding: 'utf8' })
    assert.is(output('ops/shardctl', '--version').split(/\s/)[0], VERSIONS[release])
    for (const program of SERVERS) assert.match(output(program, '--help'), '--listen', program)
  })

  test(`the packed build of ${release} is small`, () => {
    assert.ok(statSync(releaseFile(release, 'build')).size <= BYTES_MAX)
  })
}

test.run()
