// The npm packages whose code a release has. `npm sbom` would miss those that bundle.ts puts into
// the programs, since they are installed only for the build.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { Component, Library } from './bill-of-materials.ts'
import { dependencyFolders, filesOfPackage, LICENSE } from './shipped-files.ts'

/** Sorted by package URL. Copies of one version are one component. */
export function npmComponents(root: string): readonly Component[] {
  const bundled: string[] = JSON.parse(read(join(root, 'dist/bundled-packages.json')))
  const copies = [
    ...dependencyFolders(root).map(folder => componentIn(join(root, folder), folder)),
    ...bundled.map(folder => componentIn(join(root, folder), 'dist')),
  ]
  const merged = new Map<string, Component>()
  for (const copy of copies) {
    const locations = new Set([...(merged.get(copy.purl)?.locations ?? []), ...copy.locations])
    merged.set(copy.purl, { ...copy, locations: [...locations] })
  }
  return [...merged.values()].sort((one, other) => (one.purl < other.purl ? -1 : 1))
}

function componentIn(folder: string, location: string): Component {
  const { name, version, license, licenses } = JSON.parse(read(join(folder, 'package.json')))
  const declared = license ?? licenses?.[0]?.type // the form of old packages
  if (typeof declared !== 'string') throw new Error(`${name} ${version} declares no licence`)
  const files = filesOfPackage(folder).filter(path => LICENSE.test(path))
  return {
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${version}`,
    license: declared.replace('BSD-0-Clause', '0BSD'), // htmx's name for it is not SPDX
    notices: files.toSorted().map(read),
    locations: [location],
    embedded: compiledInto(name, folder),
  }
}

/** The C libraries in a native module. Loading it also fails a build that lacks its binary. */
function compiledInto(name: string, folder: string): readonly Library[] {
  const load = createRequire(import.meta.url)
  if (name === 'better-sqlite3') {
    const query = load(folder)(':memory:').prepare('SELECT sqlite_version()')
    return [{ name: 'sqlite', version: query.pluck().get() }]
  }
  if (name !== 'lmdb') return []
  const { major, minor, patch } = load(folder).version
  const header = read(join(folder, 'dependencies/lz4/lib/lz4.h'))
  const parts = [...header.matchAll(/^#define LZ4_VERSION_(?:MAJOR|MINOR|RELEASE) +(\d+)/gm)]
  return [
    { name: 'liblmdb', version: `${major}.${minor}.${patch}` },
    { name: 'lz4', version: parts.map(([, number]) => number).join('.') },
  ]
}

function read(path: string): string {
  return readFileSync(path, 'utf8')
}
