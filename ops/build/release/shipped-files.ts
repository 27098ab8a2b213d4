// The files of a built checkout that go into the archive, the Debian package and the image: those of
// the npm package, and of its dependencies. Most of node_modules is never loaded: source maps,
// types, C sources, and builds for bundlers and other platforms.

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

type Locked = Partial<Readonly<Record<'dev' | 'optional' | 'devOptional', boolean>>>
type Lockfile = { readonly packages: Readonly<Record<string, Locked>> }
type Packed = { readonly files: readonly { readonly path: string }[] }

/** The path of a licence or a notice. A module of such a name is neither. */
export const LICENSE = /\/(?:licen[cs]e|notice|copying|copyright)[^/]*(?<!\.[cm]?[jt]s|\.map)$/i
const UNUSED: readonly RegExp[] = [
  /\.(?:map|md|[cm]?ts|tsbuildinfo)$/,
  /\/better-sqlite3\/(?:deps|src|build)\//,
  new RegExp(`/better-sqlite3/prebuilds/(?!linux-${process.arch}\\.)`),
  /\/lmdb\/(?:dependencies|src)\//,
  /\/bintrees\/test\//,
  /\.musl\.node$/,
  new RegExp(`\\.abi(?!${process.versions.modules}\\.)[^/]+\\.node$`),
]

/** Paths relative to `root`, as `files` in package.json selects them. */
export function packageFiles(root: string): readonly string[] {
  const pack = ['pack', '--dry-run', '--json', '--ignore-scripts', '--offline']
  const output = execFileSync('npm', pack, { cwd: root, encoding: 'utf8' })
  const packed: Packed[] = Object.values(JSON.parse(output))
  return packed.flatMap(({ files }) => files.map(({ path }) => path))
}

/** Paths relative to `root`, a checkout with its packages installed for this version of Node. */
export function dependencyFiles(root: string): readonly string[] {
  return dependencyFolders(root)
    .flatMap(path => filesOfPackage(join(root, path)))
    .map(path => relative(root, path))
    .filter(path => LICENSE.test(path) || !UNUSED.some(pattern => pattern.test(path)))
}

/** The installed packages that the programs may load, such as `node_modules/lmdb`. */
export function dependencyFolders(root: string): readonly string[] {
  const { packages }: Lockfile = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  return Object.entries(packages).flatMap(([path, { dev, optional, devOptional }]) => {
    if (path === '' || dev) return []
    if (existsSync(join(root, path))) return [path]
    if (optional || devOptional) return []
    throw new Error(`${path} is not installed: run npm ci`)
  })
}

/** Nested packages have their own entries in the lockfile. */
export function filesOfPackage(folder: string): readonly string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap(entry => {
    const path = join(folder, entry.name)
    if (entry.isFile()) return [path]
    return entry.isDirectory() && entry.name !== 'node_modules' ? filesOfPackage(path) : []
  })
}
