// Builds load.go against the sources of etcd's client, which Debian has in golang-etcd-server-dev.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { hasProgram } from '../chaos/command.ts'

const GOPATH = [process.env.GOPATH, '/usr/share/gocode'].filter(Boolean)
const PROGRAM = resolve(import.meta.dirname, '../../../.tmp/go-load')
/** The file that imports each release's client, and that client's package. */
const CLIENTS = { 'etcd-3.5.go': 'client/v3', 'etcd-3.4.go': 'clientv3' }
let isBuilt = false

/** What the build lacks, or null. */
export function missingForGo(): string | null {
  if (!hasProgram('go')) return 'go'
  return clientFile() ? null : "etcd's Go client (golang-etcd-server-dev, or in GOPATH)"
}

function clientFile(): string | undefined {
  return Object.keys(CLIENTS).find(file =>
    GOPATH.some(path => existsSync(join(path, 'src/go.etcd.io/etcd', CLIENTS[file]))),
  )
}

/** The path of the program. */
export function goLoad(): string {
  if (isBuilt) return PROGRAM
  const env = {
    ...process.env,
    GO111MODULE: 'off',
    CGO_ENABLED: '0',
    GOPATH: GOPATH.join(delimiter),
  }
  const files = ['load.go', clientFile()].map(file => join(import.meta.dirname, file))
  execFileSync('go', ['build', '-o', PROGRAM, ...files], { env })
  isBuilt = true
  return PROGRAM
}
