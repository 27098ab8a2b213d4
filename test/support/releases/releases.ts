// What test/releases/COMMIT/ keeps: the data that each release stored, and the build of the last one.
// The build is unpacked once below node_modules, where it finds the packages of this checkout. Needs
// neither git nor a network.
//
// To add a release, first record the logs of the last one with test/releases/pack-logs.ts, and delete
// its build, packages and command list. Then list the new commit here, and pin its row in
// test/server/base/rules.test.ts. Add its new kinds of data to test/releases/pack-data.ts, its log
// commands to one-log.test.ts and its spans to archives.test.ts, and run:
//
//   mkdir test/releases/COMMIT
//   node --import tsx test/releases/pack-build.ts COMMIT
//   node --import tsx test/releases/pack-data.ts COMMIT
//   node --import tsx test/releases/pack-volume.ts COMMIT
//   UPDATE_COMMANDS=1 npm test -- releases/programs/side-by-side

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { unpack } from './packed.ts'

/** By commit, oldest first. */
export const RELEASES = [
  '5bd4582',
  'fa4d86b',
  '78150234',
  '5b299278',
  'a3bfd334',
  '4c12b669',
] as const
export type Release = (typeof RELEASES)[number]

/** The highest cluster version that each release supports. */
export const CLUSTER_VERSION: Record<Release, number> = {
  '5bd4582': 0,
  fa4d86b: 2,
  '78150234': 3,
  '5b299278': 4,
  a3bfd334: 5,
  '4c12b669': 6,
}

/** The releases that support this cluster version. */
export function releasesSince(version: number): readonly Release[] {
  return RELEASES.filter(release => CLUSTER_VERSION[release] >= version)
}

/** The only release whose build is kept. */
export const LAST_RELEASE: Release = RELEASES[RELEASES.length - 1]

const ROOT = resolve(import.meta.dirname, '../../..')
const CACHE = join(ROOT, 'node_modules/.cache/releases')

export function releaseFolder(release: Release): string {
  return join(ROOT, 'test/releases', release)
}

/** The packed build of a release, its Python and Go packages, or the data or volume that it wrote. */
export function releaseFile(
  release: Release,
  content: 'build' | 'packages' | 'data' | 'volume',
): string {
  return join(releaseFolder(release), `${content}.tar.br`)
}

/** The folder of a release, with `dist/` in it: the `root` of a test cluster or of one of its nodes. */
export function releaseRoot(release: Release): string {
  const file = releaseFile(release, 'build')
  const checksum = createHash('sha256').update(readFileSync(file)).digest('hex')
  const folder = join(CACHE, `${release}-${checksum.slice(0, 12)}`)
  if (existsSync(folder)) return folder
  mkdirSync(CACHE, { recursive: true })
  const next = mkdtempSync(join(CACHE, 'next-'))
  try {
    unpack(file, next)
    bundle(realpathSync(join(next, 'dist'))) // the bundler compares it with resolved paths
    renameSync(next, folder)
  } catch (error) {
    rmSync(next, { recursive: true, force: true })
    if (!existsSync(folder)) throw error // else another test was faster
  }
  return folder
}

/** A module of a release, by its path below `dist/`; the client library by default. */
export function importRelease(release: Release, path = 'server/client/clerk.js') {
  return import(join(releaseRoot(release), 'dist', path))
}

/** The last step of the release's own build. It copies packages in, so its result is not stored. */
function bundle(dist: string): void {
  execFileSync(process.execPath, [join(dist, 'ops/build/bundle.js'), dist])
}
