// etcd's own tests of its Go client, with a password. They are compiled where Debian's package puts
// them, and standin/ replaces the Go package with which they would start a cluster.

import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { startGuardedFront } from '../../support/etcd/programs.ts'
import { isInstalled, shell } from '../../support/languages.ts'

const test = suite("etcd's Go tests")
const STANDIN = join(import.meta.dirname, 'standin')
const GO_PATH = '/usr/share/gocode'
const SOURCES = join(GO_PATH, 'src/go.etcd.io/etcd/clientv3/integration')
const TOPICS = 'kv lease leasing logger mirror namespace server_shutdown txn watch'.split(' ')
/** Of Debian 12's etcd 3.4. A pattern that leaves out too much would otherwise go unnoticed. */
const TESTS_COUNT = 72

/** Writes the program `suite` into the folder. */
async function compile(folder: string): Promise<void> {
  cpSync(STANDIN, join(folder, 'src/go.etcd.io/etcd/integration'), { recursive: true })
  const files = TOPICS.map(topic => `${topic}_test.go`).join(' ')
  const variables = { GO111MODULE: 'off', CGO_ENABLED: '0', GOPATH: `${folder}:${GO_PATH}` }
  await shell(`go test -vet=off -c -o ${folder}/suite util.go ${files}`, SOURCES, variables)
}

async function namesIn(folder: string): Promise<readonly string[]> {
  const patterns = readFileSync(join(STANDIN, 'left-out.txt'), 'utf8').replace(/^#.*/gm, '')
  const leftOut = new RegExp(`^(${patterns.trim().split(/\s+/).join('|')})$`)
  const names = (await shell('./suite -test.list .', folder)).match(/^Test\w+$/gm)
  return names.filter(name => !leftOut.test(name))
}

test('every test that does not control the server passes', async () => {
  if (!isInstalled('go')) return
  if (!existsSync(SOURCES)) return console.log('\nSKIPPED: golang-etcd-server-dev is not installed')
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-go-suite-'))
  const rig = await startGuardedFront()
  try {
    await compile(folder)
    const names = await namesIn(folder)
    assert.is(names.length, TESTS_COUNT)
    const variables = { ENDPOINT: rig.url, ETCD_USER: rig.user, ETCD_PASSWORD: rig.password }
    const failures = []
    // One process each, so that a panic ends only its own test.
    for (const name of names) {
      const command = `./suite -test.v -test.timeout 120s -test.run '^${name}$'`
      const output = await shell(command, folder, variables).catch(error => error.message)
      if (!output.includes(`--- PASS: ${name} `))
        failures.push([name, ...(output.match(/^(panic|\s+\w+\.go:).*/gm) ?? []).slice(0, 6)])
    }
    assert.equal(failures, [])
    assert.equal(rig.faults, [])
  } finally {
    await rig.stop()
    rmSync(folder, { recursive: true })
  }
})

test.run()
