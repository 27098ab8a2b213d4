// Three hosts, each of which leads an idle group, while group 1 does the heaviest things that a
// replica can. Exit code 1 if an idle group has an election.

import { randomBytes } from 'node:crypto'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { Child } from '../../support/cluster/child.ts'
import { until } from '../../support/until.ts'
import { SHARDCTL } from '../launcher.ts'
import { importLines } from '../load/import-lines.ts'
import { ChaosCluster } from './cluster.ts'
import { inRoom, type Room } from './isolation.ts'

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    megabytes: { type: 'string', default: '200' },
  },
})
const IDLE_GIDS = [2, 3, 4]
const PATIENCE_MS = 300_000

async function ballots(cluster: ChaosCluster): Promise<string> {
  const views = await cluster.views(IDLE_GIDS.flatMap(gid => cluster.group(gid)))
  return views.map(({ status }) => status.ballot).join(' ')
}

async function spreadLeaders(cluster: ChaosCluster): Promise<void> {
  for (const [replica, gid] of IDLE_GIDS.entries()) {
    await until(`host ${replica} leads group ${gid}`, async () => {
      const leader = await cluster.currentLeader(gid)
      if (leader === null || leader.replica === replica) return leader !== null
      const path = `/v1/leader/transfer?to=${replica}`
      await callNode(leader.url, { method: 'POST', path, token: cluster.token, timeoutMs: 5_000 })
      return false
    })
  }
}

async function importAll(cluster: ChaosCluster, lines: Iterable<string>): Promise<void> {
  const file = join(cluster.folder, 'import.jsonl')
  writeFileSync(file, '')
  for (const text of lines) writeFileSync(file, text, { flag: 'a' })
  const env = { SHARDGLASS_SHARDMASTERS: cluster.urls(0).join(), SHARDGLASS_TOKEN: cluster.token }
  const child = new Child('import').run([process.execPath, SHARDCTL, 'import', file], env)
  if ((await child.gone()) !== 0) throw new Error(child.output)
}

function* largeValues(): Generator<string> {
  for (let key = 0; key < 10 * Number(values.megabytes); key++)
    yield `{"key":"large/${key}","value":"${randomBytes(50_000).toString('hex')}"}\n`
}

/** A host's first SIGUSR2 hits group 1. Resolves once the host has logged the text. */
async function fail(cluster: ChaosCluster, replica: number, text: string): Promise<void> {
  const member = cluster.group(1)[replica]
  member.signal('SIGUSR2')
  await until(text, () => member.output.split('planted failure')[1]?.includes(text) === true)
}

async function main(room: Room): Promise<number> {
  const cluster = await ChaosCluster.start({
    ...{ room, layout: { hosts: true }, sizes: [1, 3, 3, 3, 3], joining: [1] },
    // Only a replica under an agent, or a learner, copies a store.
    env: { SHARDGLASS_SPREAD_LEADERS: 'off', SHARDGLASS_MACHINE_ID: '0'.repeat(16) },
  })
  const steps = {
    'fails an assertion': () => fail(cluster, 0, 'serving'),
    'imports large values': () => importAll(cluster, largeValues()),
    'imports small keys': () => importAll(cluster, importLines('small/', Number(values.keys))),
    'replays its log': () => fail(cluster, 1, 'serving'),
    'copies a store': () => {
      const { folder } = cluster.group(1)[2]
      const copying = fail(cluster, 2, 'copying the store')
      renameSync(folder, `${folder}-lost`)
      return copying
    },
  }
  try {
    await spreadLeaders(cluster)
    await cluster.isReadyWithin(PATIENCE_MS)
    let disturbed = 0
    for (const [name, step] of Object.entries(steps)) {
      const [before, startedAt] = [await ballots(cluster), performance.now()]
      await step()
      if (!(await cluster.isReadyWithin(PATIENCE_MS))) throw new Error(cluster.lastWords)
      const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
      const isCalm = (await ballots(cluster)) === before
      if (!isCalm) disturbed += 1
      console.log(`a replica ${name} (${seconds} s): ${isCalm ? 'no' : 'AN'} election beside it`)
    }
    return disturbed === 0 ? 0 : 1
  } finally {
    await cluster.stop()
  }
}

process.exit(await inRoom(main))
