// Whole nodes, with real ports and disks, inside the test's own process.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/local/ports.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { shardkvOptions, shardmasterOptions } from '../../../server/runtime/options.ts'
import { startShardkv } from '../../../server/runtime/shardkv-node.ts'
import { startShardmaster } from '../../../server/runtime/shardmaster-node.ts'
import { PEER_TOKEN, TOKEN, until } from '../../support/cluster/cluster.ts'

const test = suite('nodes in one process')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-assembly-'))
const errors = []
const lifecycle = {
  log: (level, text) => level === 'error' && errors.push(text),
  onFatal: error => errors.push(error),
  onReload: () => undefined,
  unlessStopped: work => work,
}

test.after(() => rmSync(folder, { recursive: true, force: true }))

function flags(urls: readonly string[], replica: number): string[] {
  const { host, port } = new URL(urls[replica])
  return [
    ...['--cluster', 'test', '--listen', host, '--data', join(folder, port)],
    ...['--replica', String(replica), '--peers', urls.map((url, id) => `${id}=${url}`).join()],
    ...['--tokens-file', join(folder, 'tokens'), '--peer-token-file', join(folder, 'peer')],
  ]
}

/** Runs one shardmaster and one group for the duration of `work`. */
async function withCluster([master, ...group]: readonly string[], work) {
  const nodes = []
  const clerk = new Clerk({ shardmasters: [master], token: TOKEN, timeoutMs: 60_000 })
  try {
    const options = shardmasterOptions([...flags([master], 0), '--shards', '4'])
    nodes.push(await startShardmaster({ options, found: null }, lifecycle))
    for (const replica of group.keys()) {
      const groupFlags = ['--gid', '1', '--shardmasters', master, '--auto-join']
      const options = shardkvOptions([...flags(group, replica), ...groupFlags])
      nodes.push(await startShardkv({ options, found: null }, lifecycle))
    }
    return await work(clerk)
  } finally {
    await clerk.close()
    for (const node of nodes.reverse()) await node.stop()
  }
}

/** Timers, ports and sockets that would keep the process alive, and its own event handlers. */
async function held(): Promise<string[]> {
  await new Promise(setImmediate) // a timer counts until its callback has returned
  const resources = process.getActiveResourcesInfo().filter(name => /Timeout|TCP/.test(name))
  const events = ['SIGTERM', 'SIGINT', 'SIGHUP', 'uncaughtException', 'unhandledRejection']
  return [...resources.sort(), ...events.map(name => `${name}: ${process.listenerCount(name)}`)]
}

test('a shardmaster and a group serve a put, stop cleanly, and start again with their data', async () => {
  const tokens = JSON.stringify([{ name: 'test', role: 'admin', hash: hashToken(TOKEN) }])
  writeFileSync(join(folder, 'tokens'), tokens, { mode: 0o600 })
  writeFileSync(join(folder, 'peer'), PEER_TOKEN, { mode: 0o600 })
  const before = await held()
  const urls = (await freePorts(4)).map(port => `http://127.0.0.1:${port}`)
  await withCluster(urls, clerk => clerk.put('greeting', 'hello'))
  // The same ports and directories: a lock or listener that was left would fail this start.
  const entry = await withCluster(urls, clerk => clerk.get('greeting'))
  assert.is(entry.value.toString(), 'hello')
  const isReleased = async () => String(await held()) === String(before)
  // Sockets close asynchronously. After a timeout, the assertion shows what is left.
  await until('everything is released', isReleased, 20_000).catch(() => undefined)
  assert.equal(await held(), before)
  assert.equal(errors, [])
})

test.run()
