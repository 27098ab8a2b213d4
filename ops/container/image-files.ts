// The files of the dependencies that go into the container image. Most of node_modules is never
// loaded: source maps, types, C sources, and builds for bundlers and other platforms.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

type Lockfile = { readonly packages: Readonly<Record<string, { readonly dev?: boolean }>> }

const LICENSE = /\/(?:licen[cs]e|notice|copying|copyright)[^/]*$/i
const UNUSED: readonly RegExp[] = [
  /\.(?:map|md|[cm]?ts|tsbuildinfo)$/,
  /\/better-sqlite3\/(?:deps|src|build)\//,
  new RegExp(`/better-sqlite3/prebuilds/(?!linux-${process.arch}\\.)`),
  /\/lmdb\/(?:dependencies|src)\//,
  /\/bintrees\/test\//,
  /\.musl\.node$/,
  new RegExp(`\\.abi(?!${process.versions.modules}\\.)[^/]+\\.node$`),
]

/** Paths relative to `root`, a checkout with its packages installed for this version of Node. */
export function dependencyFiles(root: string): readonly string[] {
  const { packages }: Lockfile = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  return Object.entries(packages)
    .filter(([path, { dev }]) => path !== '' && !dev && existsSync(join(root, path)))
    .flatMap(([path]) => filesOfPackage(join(root, path)))
    .map(path => relative(root, path))
    .filter(path => LICENSE.test(path) || !UNUSED.some(pattern => pattern.test(path)))
}

/** Nested packages have their own entries in the lockfile. */
function filesOfPackage(folder: string): readonly string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const path = join(folder, entry.name)
    if (entry.isFile()) return [path]
    return entry.isDirectory() && entry.name !== 'node_modules' ? filesOfPackage(path) : []
  })
}
