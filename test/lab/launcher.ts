// How a program of the build is started as a process of its own: as `npm start` does it, by ops/node.sh,
// where the flags of Node are.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'

const ROOT = resolve(import.meta.dirname, '../..')

export const SHARDCTL = resolve(ROOT, 'dist/ops/shardctl.js')

/** Node's arguments to run a lab program, by its path below `test/lab`. */
export function labProgram(path: string): readonly string[] {
  const loader = createRequire(import.meta.url).resolve('tsx')
  return ['--import', loader, resolve(import.meta.dirname, path)]
}

/**
 * The command that runs a built program, by its path below `dist`, on the Node that runs this.
 * `root`: another checkout that has been built.
 */
export function commandOf(program: string, root = ROOT): readonly [string, ...string[]] {
  const node = `NODE=${process.execPath}`
  return ['env', node, 'sh', resolve(root, 'ops/node.sh'), resolve(root, 'dist', program)]
}
