// Other versions of Node, from the registry: the package `node` has one of its own for each platform, with
// the program in it. Kept in a folder that git ignores.

import { execFile, execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'

const CACHE = resolve(import.meta.dirname, '../../../.tmp/nodes')
const FETCH_MS_MAX = 90_000
const run = promisify(execFile)

export type NodeBinary = {
  readonly version: string
  readonly folder: string
  readonly path: string
}

/** The one that runs this. */
export function ownBinary(): NodeBinary {
  const path = process.execPath
  return { version: process.version, folder: dirname(path), path }
}

/** The newest of a major version, or why it is not to be had. */
export async function nodeBinary(major: number): Promise<NodeBinary | string> {
  const name = `node-${process.platform}-${process.arch}`
  const place = join(CACHE, String(major))
  const folder = join(place, 'node_modules', name, 'bin')
  const path = join(folder, 'node')
  const quiet = ['--no-save', '--no-audit', '--no-fund', '--ignore-scripts']
  try {
    if (!existsSync(path)) {
      const words = ['install', '--prefix', place, ...quiet, `${name}@${major}`]
      await run('npm', words, { timeout: FETCH_MS_MAX })
    }
    return { version: execFileSync(path, ['--version'], { encoding: 'utf8' }).trim(), folder, path }
  } catch (error) {
    const [reason = ''] = String(error).split('\n')
    return `Node ${major} cannot be fetched: ${reason}`
  }
}
