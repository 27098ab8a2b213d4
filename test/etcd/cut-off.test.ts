// A machine loses its peers, but not its clients, which are etcd's Go client with all endpoints.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { hasProgram } from '../lab/chaos/command.ts'
import { noRoomReason } from '../lab/chaos/isolation.ts'
import { Child } from '../support/cluster/child.ts'
import { isInstalled, shell } from '../support/languages.ts'

const test = suite('a machine that is cut off')
const SOURCES = join(import.meta.dirname, 'cut-off')
const GOPATH = '/usr/share/gocode'

function skipReason(): string | null {
  if (!existsSync(join(GOPATH, 'src/go.etcd.io/etcd/clientv3')))
    return 'needs golang-etcd-server-dev'
  return hasProgram('iptables-restore') ? noRoomReason() : 'needs iptables'
}

test("etcd's Go client fails no read, and no write that was not yet sent", async () => {
  if (!isInstalled('go')) return
  if (skipReason() !== null) return console.log(`\nSKIPPED: a cut-off machine: ${skipReason()}`)
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-cut-off-'))
  try {
    const caller = join(folder, 'caller')
    const variables = { GO111MODULE: 'off', CGO_ENABLED: '0', GOPATH }
    await shell(`go build -o ${caller} caller.go`, SOURCES, variables)
    const command = [process.execPath, '--import', 'tsx', join(SOURCES, 'scenario.ts'), caller]
    const scenario = new Child('scenario').run(command)
    const code = await scenario.gone()
    console.log(scenario.output)
    assert.is(code, 0)
  } finally {
    rmSync(folder, { recursive: true })
  }
})

test.run()
