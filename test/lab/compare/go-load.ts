// Builds load.go against the sources of etcd's client, which Debian has in golang-etcd-server-dev.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { ROOT } from '../../support/cluster/child.ts'
import { hasProgram } from '../chaos/command.ts'

const GOPATH = [process.env.GOPATH, '/usr/share/gocode'].filter(Boolean)
const PROGRAM = join(ROOT, '.tmp/go-load')
/** Has a link to our own package, under the name by which it is imported. */
const OWN_GOPATH = join(ROOT, '.tmp/gopath')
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

/** The path of the program. `root`: the checkout whose Go package the first call builds into it. */
export function goLoad(root = ROOT): string {
  if (isBuilt) return PROGRAM
  const link = join(OWN_GOPATH, 'src/shardglass')
  mkdirSync(dirname(link), { recursive: true })
  rmSync(link, { force: true })
  symlinkSync(resolve(root, 'ops/clients/go'), link)
  const env = {
    ...process.env,
    GO111MODULE: 'off',
    CGO_ENABLED: '0',
    GOPATH: [OWN_GOPATH, ...GOPATH].join(delimiter),
  }
  const names = ['load.go', 'piped.go', 'etcd.go', clientFile()]
  const files = names.map(file => join(import.meta.dirname, file))
  execFileSync('go', ['build', '-o', PROGRAM, ...files], { env })
  isBuilt = true
  return PROGRAM
}
