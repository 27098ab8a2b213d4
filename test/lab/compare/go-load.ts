// Builds load.go against the sources of etcd's client, which Debian 13 has in golang-etcd-server-dev.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { hasProgram } from '../chaos/command.ts'

const GOPATH = [process.env.GOPATH, '/usr/share/gocode'].filter(Boolean)
const PROGRAM = resolve(import.meta.dirname, '../../../.tmp/go-load')
let isBuilt = false

/** What the build lacks, or null. */
export function missingForGo(): string | null {
  if (!hasProgram('go')) return 'go'
  const hasClient = GOPATH.some(path => existsSync(join(path, 'src/go.etcd.io/etcd/client/v3')))
  return hasClient ? null : "etcd 3.5's Go client (golang-etcd-server-dev, or in GOPATH)"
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
  execFileSync('go', ['build', '-o', PROGRAM, join(import.meta.dirname, 'load.go')], { env })
  isBuilt = true
  return PROGRAM
}
