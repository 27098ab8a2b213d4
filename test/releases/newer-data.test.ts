// A release on data that only later ones know, and shardmasters that hold an upgrade back.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { encodeRecord } from '../../server/paxos/record.ts'
import { openWal } from '../../server/storage/log/log-writer.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('data of a later release')
const NEWEST = RULES.length - 1
let cluster: TestCluster

prepare(test, async () => {
  const shardmasterFlags = ['--hold-upgrade']
  cluster = await TestCluster.start({ groups: [], shardmasters: 1, shardmasterFlags })
})

test.after(() => cluster.stop())

/** What a later release writes before its rules begin. */
async function mark(folder: string, rules: number): Promise<void> {
  let durable = 0
  const { wal, recovered } = await openWal({
    dir: join(folder, 'log'),
    header: () => recovered,
    onDurable: upTo => {
      durable = upTo
    },
    onFailure: error => assert.unreachable(error.message),
  })
  const number = wal.append(encodeRecord({ type: 'marked', rules }), 0)
  wal.flush()
  await until('the mark', () => durable >= number)
  await wal.close()
}

test('a newer cluster version can be held back', async () => {
  assert.is((await cluster.shardmasters().upgrade()).isHeld, true)
})

test('a release that is too old refuses to start in one sentence, and is not restarted quickly', async () => {
  const { name, folder } = cluster.node('sm0')
  await cluster.kill(name, 'SIGTERM')
  await mark(folder, NEWEST + 1)
  const { code, output } = await cluster.startWith(name, [])
  assert.is(code, 78, 'which the supervisor takes for a refusal')
  const last = output.trim().split('\n').at(-1) ?? ''
  assert.match(
    last,
    new RegExp(`reason=.*\\b${NEWEST + 1}\\b.*\\b${NEWEST}\\b`),
    'it names both versions',
  )
  assert.not.match(output, / at /)
})

test.run()
