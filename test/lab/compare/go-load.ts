// Builds the Go programs against the sources of etcd, which Debian has in golang-etcd-server-dev.

import { execFileSync } from 'node:child_process'
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, delimiter, join, resolve } from 'node:path'
import { ROOT } from '../../support/cluster/child.ts'
import { hasProgram } from '../chaos/command.ts'

const GOPATH = [process.env.GOPATH, '/usr/share/gocode'].filter(Boolean)
/** Has our own package under the name by which it is imported, and the programs' sources. */
const OWN_GOPATH = join(ROOT, '.tmp/gopath')
/** The start of a package's path since etcd 3.5 → in etcd 3.4, which Debian 12 has. */
const PATHS_OF_3_4 = {
  'client/v3': 'clientv3',
  'api/v3/etcdserverpb': 'etcdserver/etcdserverpb',
  'api/v3/mvccpb': 'mvcc/mvccpb',
  'api/v3/v3rpc': 'etcdserver/api/v3rpc',
  'server/v3/etcdserver': 'etcdserver',
}
const built = new Set<string>()

/** What the build lacks, or null. */
export function missingForGo(): string | null {
  if (!hasProgram('go')) return 'go'
  if (hasPackage('client/v3') || hasPackage('clientv3')) return null
  return "etcd's Go client (golang-etcd-server-dev, or in GOPATH)"
}

/** The path of load.go's program. `root`: the checkout whose Go package the first call builds in. */
export function goLoad(root = ROOT): string {
  return build('go-load', '*.go', root)
}

/** The path of the program in calls/. */
export function goCalls(): string {
  return build('go-calls', 'calls/*.go', ROOT)
}

function hasPackage(name: string): boolean {
  return GOPATH.some(path => existsSync(join(path, 'src/go.etcd.io/etcd', name)))
}

function build(name: string, pattern: string, root: string): string {
  const program = join(ROOT, '.tmp', name)
  if (built.has(name)) return program
  const [link, folder] = ['shardglass', name].map(one => join(OWN_GOPATH, 'src', one))
  mkdirSync(folder, { recursive: true })
  rmSync(link, { force: true })
  symlinkSync(resolve(root, 'ops/clients/go'), link)
  const files = globSync(pattern, { cwd: import.meta.dirname }).map(file => {
    const copy = join(folder, basename(file))
    const source = withInstalledPaths(readFileSync(join(import.meta.dirname, file), 'utf8'))
    // Another process may be building from this copy.
    if (!existsSync(copy) || readFileSync(copy, 'utf8') !== source) writeFileSync(copy, source)
    return copy
  })
  const env = {
    ...process.env,
    GO111MODULE: 'off',
    CGO_ENABLED: '0',
    GOPATH: [OWN_GOPATH, ...GOPATH].join(delimiter),
  }
  execFileSync('go', ['build', '-o', program, ...files], { env })
  built.add(name)
  return program
}

function withInstalledPaths(source: string): string {
  if (hasPackage('client/v3')) return source
  return Object.entries(PATHS_OF_3_4).reduce(
    (text, [now, then]) => text.replaceAll(`"go.etcd.io/etcd/${now}`, `"go.etcd.io/etcd/${then}`),
    source,
  )
}
