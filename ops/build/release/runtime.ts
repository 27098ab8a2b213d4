// The Node that runs this build, as a release ships it: its binary, and the one library that it
// needs and a bare Debian lacks.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempDisposableSync, readFileSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { Component } from './bill-of-materials.ts'

/** `path` is where the file goes in the release. */
export type RuntimeFile = {
  readonly source: string
  readonly path: string
  readonly component: Component
}

/** glibc and the C++ runtime, which apt itself needs. */
const SYSTEM_LIBRARY = /^(?:ld-linux[\w-]*|lib(?:c|dl|m|rt|pthread|gcc_s|stdc\+\+))\.so\./
const LIBATOMIC = 'libatomic.so.1'
/** Entries of `process.versions` that name no library. */
const NOT_LIBRARIES = ['node', 'modules', 'napi', 'unicode']

/** Throws if this Node would not run on another machine. */
export function runtimeFiles(): readonly RuntimeFile[] {
  const linked = execFileSync('ldd', [process.execPath], { encoding: 'utf8' })
  const libraries = [...linked.matchAll(/=> (\/.*) \(0x/g)].map(([, path = '']) => path)
  const needed = libraries.filter(path => !SYSTEM_LIBRARY.test(basename(path)))
  const foreign = needed.map(path => basename(path)).filter(name => name !== LIBATOMIC)
  if (foreign.length > 0) {
    throw new Error(
      `${process.execPath} needs ${foreign.join(', ')}, which other machines may lack: build with an official binary of Node for glibc`,
    )
  }
  return [node(), ...needed.map(libatomic)]
}

/** The licences of Node and of the libraries in it, for exactly this version. */
export function nodeLicense(): string {
  const installed = join(process.execPath, '../../LICENSE')
  const text = existsSync(installed) ? readFileSync(installed, 'utf8') : ''
  if (text.startsWith('Node.js is licensed')) return text
  // Many installers leave the file out. Nothing but that text is taken from this package.
  using folder = mkdtempDisposableSync(join(tmpdir(), 'node-license-'))
  const options = { cwd: folder.path, encoding: 'utf8' } as const
  const name = `node-linux-${process.arch}@${process.versions.node}`
  const pack = ['pack', name, '--prefer-offline', '--loglevel=error']
  const tarball = execFileSync('npm', pack, options).trim()
  return execFileSync('tar', ['-xzOf', tarball, 'package/LICENSE'], options)
}

function node(): RuntimeFile {
  const version = process.versions.node
  const embedded = Object.entries(process.versions)
    .filter(([name, version]) => version !== '' && !NOT_LIBRARIES.includes(name))
    .map(([name, version = '']) => ({ name, version }))
  const path = 'runtime/node'
  const component = {
    name: 'node',
    version,
    purl: `pkg:generic/node@${version}`,
    license: 'MIT',
    notices: [nodeLicense()],
    locations: [path],
    embedded,
  }
  return { source: process.execPath, path, component }
}

function libatomic(library: string): RuntimeFile {
  const debianName = 'libatomic1'
  const status = execFileSync('dpkg-query', ['--status', debianName], { encoding: 'utf8' })
  const version = /^Version: (.+)/m.exec(status)?.[1] ?? ''
  const sourcePackage = /^Source: (\S+)/m.exec(status)?.[1]
  const distribution = /^ID="?(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1]
  const texts = [`/usr/share/doc/${debianName}/copyright`, '/usr/share/common-licenses/GPL-3']
  const path = `runtime/lib/${LIBATOMIC}`
  const component = {
    name: debianName,
    version,
    purl: `pkg:deb/${distribution}/${debianName}@${encodeURIComponent(version)}`,
    license: 'GPL-3.0-or-later WITH GCC-exception-3.1',
    notices: [
      `An unchanged copy. Its source is the package ${sourcePackage} ${version} of ${distribution}.`,
      ...texts.map(file => readFileSync(file, 'utf8')),
    ],
    locations: [path],
    embedded: [],
  }
  return { source: realpathSync(library), path, component }
}
