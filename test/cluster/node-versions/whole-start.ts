// `npm start` under some version of Node, as its user sees it: it serves, a key is put and got, a shard
// moves, and the leader of the key's group is killed.

import * as assert from 'uvu/assert'
import { Clerk } from '../../../server/client/clerk.ts'
import { LocalStart } from '../../support/cluster/local.ts'
import type { NodeBinary } from './node-binaries.ts'

const STEP_MS_MAX = 30_000

/** What it printed meanwhile. Throws, with the same, where something does not work. */
export async function wholeStart(node: NodeBinary): Promise<string> {
  const local = await LocalStart.plan()
  try {
    const PATH = `${node.folder}:${process.env.PATH}`
    await local.start([node.path, 'dist/ops/start.js', '--logs'], { PATH })
    await useIt(local)
    return local.starter.output
  } catch (cause) {
    throw new Error(`${node.version}: ${cause}\n${local.starter.output.slice(-4_000)}`, { cause })
  } finally {
    await local.stop()
  }
}

const KEYS = Array.from({ length: 50 }, (_, at) => `key ${at}`)

async function useIt(local: LocalStart): Promise<void> {
  const { layout, token, shardmasters: masters } = local
  const clerk = new Clerk({ shardmasters: layout.shardmasters, token, timeoutMs: STEP_MS_MAX })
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
    const leader = await local.leader(1)
    const [, pid] =
      [...local.starter.output.matchAll(new RegExp(`${leader} info starting pid=(\\d+)`, 'g'))].at(
        -1,
      ) ?? []
    process.kill(Number(pid), 'SIGKILL')
    await writeAll('two')
    assert.equal(await readAll(), ['two'], 'after a leader was killed')
  } finally {
    await clerk.close()
  }
}
