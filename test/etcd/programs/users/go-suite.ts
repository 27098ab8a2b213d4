// etcd's own tests of its Go client, with a password. They are compiled where Debian's package puts
// them, and ../standin/ replaces the Go package with which they would start a cluster.

import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Program } from '../../../support/etcd/program-rig.ts'
import { isInstalled, shell } from '../../../support/languages.ts'

const STANDIN = join(import.meta.dirname, '../standin')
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

export const goSuite: Program = {
  name: "etcd's Go tests",
  isPresent() {
    if (existsSync(SOURCES)) return isInstalled('go')
    console.log('\nSKIPPED: golang-etcd-server-dev is not installed')
    return false
  },
  version: () => shell(`grep '\\sVersion *=' ../../version/version.go`, SOURCES),
  async use(rig) {
    const { folder } = rig
    const { user, password } = await rig.keyspace('go')
    await compile(folder)
    const names = await namesIn(folder)
    assert.equal(names.length, TESTS_COUNT)
    const variables = {
      ENDPOINT: rig.endpoints[0],
      ETCD_USER: user,
      ETCD_PASSWORD: password,
      SSL_CERT_FILE: rig.ca,
    }
    const failures = []
    // One process each, so that a panic ends only its own test.
    for (const name of names) {
      const command = `./suite -test.v -test.timeout 120s -test.run '^${name}$'`
      const output = await shell(command, folder, variables).catch(error => error.message)
      if (!output.includes(`--- PASS: ${name} `))
        failures.push([name, ...(output.match(/^(panic|\s+\w+\.go:).*/gm) ?? []).slice(0, 6)])
    }
    assert.deepEqual(failures, [])
  },
}
