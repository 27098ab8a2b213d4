// The release of this software, from package.json, and its commit, which ops/build.sh records.

import { existsSync, readFileSync } from 'node:fs'

/** package.json is at the root of the sources, and one level above the root of a build. */
const manifest = readIfPresent('../../package.json') ?? readIfPresent('../../../package.json')

export const version: string = JSON.parse(manifest ?? '{}').version ?? 'unknown'

/** Abbreviated, with `-dirty` after uncommitted changes; `unknown` if the build could not tell. */
export const commit: string = readIfPresent('../../commit')?.trim() || 'unknown'

/** The output of --version. */
export const versionText = `${version} (commit ${commit})`

function readIfPresent(path: string): string | null {
  const url = new URL(path, import.meta.url)
  return existsSync(url) ? readFileSync(url, 'utf8') : null
}
