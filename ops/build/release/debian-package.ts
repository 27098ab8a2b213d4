// Packs a release's folder as a Debian package. debian/postinst explains where its files go.

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { COMMANDS, install, LICENSES } from './tree.ts'

const HOME = 'usr/lib/shardglass'
const SCRIPTS = ['postinst', 'prerm', 'postrm']

/** `root` is the checkout, and `tree` the release. Returns the name of the file in `output`. */
export function writeDebianPackage(folders: {
  readonly root: string
  readonly tree: string
  readonly output: string
}): string {
  const { root, tree, output } = folders
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'shardglass-deb-'))
  const at = (...path: readonly string[]): string => join(scratch.path, 'package', ...path)
  const shipped = (path: string): string => readFileSync(join(tree, path), 'utf8')
  cpSync(tree, at(HOME, 'package'), { recursive: true })
  for (const folder of ['usr/bin', 'etc/shardglass']) mkdirSync(at(folder), { recursive: true })
  for (const name of COMMANDS)
    symlinkSync(`../lib/shardglass/current/bin/${name}`, at('usr/bin', name))
  install(at('usr/lib/systemd/system/shardglass.service'), shipped('ops/shardglass.service'))
  install(at('usr/share/doc/shardglass/copyright'), `${shipped('LICENSE')}\n${shipped(LICENSES)}`)
  for (const name of SCRIPTS)
    install(at('DEBIAN', name), readFileSync(join(root, 'ops/build/release/debian', name)), 0o755)
  const fields = controlFields(tree)
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\n`)
  install(at('DEBIAN/control'), lines.join(''))
  const file = `shardglass_${fields.Version}_${fields.Architecture}.deb`
  const build = ['--root-owner-group', '-Zzstd', '-z9', '--build', at(), join(output, file)]
  execFileSync('dpkg-deb', build)
  return file
}

function controlFields(tree: string): Readonly<Record<string, string | number>> {
  const { version, description } = JSON.parse(readFileSync(join(tree, 'package.json'), 'utf8'))
  const entries = globSync('**', { cwd: tree }).map(path => statSync(join(tree, path)))
  const bytes = entries.reduce((sum, entry) => sum + (entry.isFile() ? entry.size : 0), 0)
  return {
    Package: 'shardglass',
    Version: version.replace('-', '~'), // a prerelease sorts before its release
    Architecture: execFileSync('dpkg', ['--print-architecture'], { encoding: 'utf8' }).trim(),
    Maintainer: 'The Shardglass authors',
    'Installed-Size': Math.ceil(bytes / 1024),
    Depends: `libc6 (>= 2.${glibcMinor(tree)}), libgcc-s1, libstdc++6, passwd`,
    Section: 'database',
    Priority: 'optional',
    Description: description,
  }
}

/** The newest version of glibc whose symbols a binary of the release asks for. */
function glibcMinor(tree: string): number {
  const binaries = globSync(['runtime/node', 'runtime/lib/*', '**/*.node'], { cwd: tree })
  const versions = binaries.flatMap(path => [
    ...readFileSync(join(tree, path), 'latin1').matchAll(/\0GLIBC_2\.(\d+)/g),
  ])
  return Math.max(...versions.map(([, minor]) => Number(minor)))
}
