// One client library each for Python and Node, with a password. Each program asserts for itself, and
// prints the name of each part that has passed.

import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  isUnpacked,
  loopbackTls,
  startGuardedFront,
  UNPACKED_ENV,
} from '../../support/etcd/programs.ts'
import { install } from '../../support/installed.ts'

const test = suite("etcd's client libraries")
const COMMON_PARTS = ['keys', 'transactions', 'watches', 'leases', 'locks']

let folder = ''

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'shardglass-library-'))
})
test.after.each(() => rmSync(folder, { recursive: true }))

/** Runs a program against a new front, and returns the parts that it has printed. */
async function partsOf(interpreter: string, file: string, { cwd, variables, secure }) {
  const rig = await startGuardedFront({ tls: secure?.tls })
  try {
    const access = [rig.url, rig.user, rig.password, ...(secure ? [secure.files.tlsCa] : [])]
    const env = { ...process.env, no_proxy: '127.0.0.1', ...variables }
    const args = [join(import.meta.dirname, file), ...access]
    const { stdout } = await promisify(execFile)(interpreter, args, { cwd, env, timeout: 120_000 })
    assert.equal(rig.faults, [])
    return stdout.trim().split('\n')
  } finally {
    await rig.stop()
  }
}

test('python-etcd3 works over TLS, without which its gRPC sends no password', async () => {
  if (!isUnpacked('usr/lib/python3/dist-packages/etcd3')) return
  const options = { variables: UNPACKED_ENV, secure: await loopbackTls(folder) }
  const parts = await partsOf('/usr/bin/python3', 'client.py', options)
  assert.equal(parts, [...COMMON_PARTS, 'compaction', 'maintenance'])
})

test("Node's etcd3 works", async () => {
  const cwd = join(folder, 'app')
  install(cwd, '--ignore-scripts', 'etcd3@1.1.2')
  const parts = await partsOf(process.execPath, 'client.mjs', { cwd })
  assert.equal(parts, [...COMMON_PARTS, 'elections', 'compaction', 'a wrong password'])
})

test.run()
