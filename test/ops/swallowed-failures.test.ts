// Places that go on after a failure, and must not turn it into a wrong answer or into silence.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as z from 'zod'
import { listKeys } from '../../dashboard/model/key-listing.ts'
import { Journal } from '../../dashboard/recorder/journal.ts'
import { planOf } from '../../ops/cluster-state/plan.ts'
import { explained } from '../../ops/shardctl/restore/restore.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import { openStartCounts, STARTS_FILE } from '../../server/node/start-counts.ts'
import { refusal, scriptedNode } from '../server/client/scripted-node.ts'

const test = suite('failures that are caught')
let folder: string

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'caught-'))
})
test.after.each(() => rmSync(folder, { recursive: true }))

test('a start count that cannot be read is not reset; a damaged one is', () => {
  const file = join(folder, STARTS_FILE)
  symlinkSync(file, file)
  assert.throws(() => openStartCounts(folder), /ELOOP/)
  rmSync(file)
  writeFileSync(file, '{')
  assert.is(openStartCounts(folder).count, 1)
})

test("an unreadable segment of the dashboard's history is reported", async () => {
  const journal = new Journal({ folder, name: 'j', schema: z.number(), bytesMax: 1e6 })
  journal.append(1_000, 7)
  await journal.flush(1_000)
  const segment = join(folder, readdirSync(folder)[0])
  rmSync(segment)
  mkdirSync(segment)
  for await (const records of journal.read(0, 2_000)) assert.equal(records, [])
  assert.type(journal.problem, 'string')
})

test('a plan whose moves or warnings are not understood is not shown without them', () => {
  assert.throws(() => planOf({ base: 1, moves: [{ shard: 'all' }] }))
  assert.throws(() => planOf({ base: 1, moves: [], warnings: [{ text: 'unsafe' }] }))
  assert.equal(planOf({ base: 1, moves: [] }).warnings, [])
})

test('a restore that loses the cluster midway says that it may have left it closed', async () => {
  const target = { query: () => Promise.reject(new Error('unreachable')) }
  const error = await explained(new Error('no response'), target, { id: 'b', cut: { at: 0 } })
  assert.is(error.outcome, 'unknown')
  assert.match(error.detail, /no response; the cluster may refuse clients/)
})

test('the dashboard names a lost shard above the keys of the others', async () => {
  const body = JSON.stringify({ keys: [{ key: 'kept', version: 1 }], next: null })
  const node = await scriptedNode(({ target }) =>
    target.includes('skipLost=true') ? { status: 200, body } : refusal(409, 'shard-lost'),
  )
  const connections = new Connections({ perNode: 1 })
  const asker = { connections, view: { config: null, nodes: [] }, keyNodes: [node.url], token: 't' }
  const { keys, problem } = await listKeys(new URLSearchParams(), asker, '')
  await Promise.all([connections.close(), node.close()])
  assert.equal([keys.map(({ key }) => key), problem], [['kept'], 'shard-lost'])
})

test.run()
