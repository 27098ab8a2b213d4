// `npm start` under some version of Node, as its user sees it: it serves, a key is put and got, a shard
// moves, and the leader of the key's group is killed.

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import * as assert from 'uvu/assert'
import { type LocalCluster, localCluster } from '../../../ops/local/defaults.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { freeBase, until } from '../../support/cluster/cluster.ts'
import type { NodeBinary } from './node-binaries.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const START_MS_MAX = 120_000
const STEP_MS_MAX = 30_000

/** What it printed meanwhile. Throws, with the same, where something does not work. */
export async function wholeStart(node: NodeBinary): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'version-'))
  const place = {
    SHARDGLASS_BASE_PORT: String(await freeBase()),
    SHARDGLASS_DATA: join(folder, 'data'),
  }
  const env = { ...process.env, ...place, PATH: `${node.folder}:${process.env.PATH}` }
  const stdio: ['ignore', 'pipe', 'pipe'] = ['ignore', 'pipe', 'pipe']
  const child = spawn(node.path, ['dist/ops/start.js', '--logs'], { cwd: ROOT, env, stdio })
  const printed = { text: '' }
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      printed.text += chunk.toString()
    })
  }
  try {
    await until('the welcome', () => printed.text.includes('Ctrl-C stops'), START_MS_MAX)
    await useIt(localCluster(env), () => printed.text)
    return printed.text
  } catch (cause) {
    throw new Error(`${node.version}: ${cause}\n${printed.text.slice(-4_000)}`, { cause })
  } finally {
    await stopped(child)
    rmSync(folder, { recursive: true, force: true })
  }
}

const KEYS = Array.from({ length: 50 }, (_, at) => `key ${at}`)

async function useIt(cluster: LocalCluster, printed: () => string): Promise<void> {
  const token = readFileSync(cluster.files.adminToken, 'utf8').trim()
  const options = { shardmasters: cluster.shardmasters, token, timeoutMs: STEP_MS_MAX }
  const [clerk, masters] = [new Clerk(options), new ShardmasterClient(options)]
  try {
    const writeAll = (value: string) => Promise.all(KEYS.map(key => clerk.put(key, value)))
    const readAll = async () => {
      const entries = await Promise.all(KEYS.map(key => clerk.get(key)))
      return [...new Set(entries.map(entry => String(entry?.value)))]
    }
    await writeAll('one')
    const { shards } = await masters.query()
    await masters.move(shards.indexOf(1), 2)
    assert.equal(await readAll(), ['one'], 'after a move')
    const leader = await leaderOf(cluster, token)
    const [, pid] =
      [...printed().matchAll(new RegExp(`${leader} info starting pid=(\\d+)`, 'g'))].at(-1) ?? []
    process.kill(Number(pid), 'SIGKILL')
    await writeAll('two')
    assert.equal(await readAll(), ['two'], 'after a leader was killed')
  } finally {
    await Promise.all([clerk.close(), masters.close()])
  }
}

/** The name of the first group's. */
async function leaderOf({ nodes }: LocalCluster, token: string): Promise<string> {
  for (const { name, url } of nodes.filter(({ gid }) => gid === 1)) {
    const answer = await fetch(`${url}/v1/status`, {
      headers: { authorization: `Bearer ${token}` },
    })
    if (/"role":"leader"/.test(await answer.text())) return name
  }
  throw new Error('nobody leads group 1')
}

async function stopped(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null) return
  const ended = new Promise(done => child.once('exit', done))
  child.kill('SIGTERM')
  await ended
}
