// Runs Python and Go for the tests of their client packages, without a network.

import { execFile, spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ROOT } from './cluster/child.ts'

export const PYTHON_PACKAGE = join(ROOT, 'ops/clients/python')
export const GO_MODULE = join(ROOT, 'ops/clients/go')

export const OFFLINE = {
  ...process.env,
  no_proxy: '*',
  // Shared by all tests: with an empty cache, Go first compiles its standard library.
  GOCACHE: join(ROOT, 'node_modules/.cache/go-build'),
  ...{ PIP_NO_INDEX: '1', PIP_DISABLE_PIP_VERSION_CHECK: '1', PYTHONDONTWRITEBYTECODE: '1' },
  ...{ GOPROXY: 'off', GOFLAGS: '-buildvcs=false', GOPATH: join(tmpdir(), 'no-go-path') },
}

/** Prints the line that marks a test as skipped, if the program is not installed. */
export function isInstalled(program: string): boolean {
  const isFound = spawnSync('sh', ['-c', `command -v ${program}`]).status === 0
  if (!isFound) console.log(`\nSKIPPED: ${program} is not installed`)
  return isFound
}

/** Resolves to all output of a shell script. Rejects with it if a command fails. */
export function shell(script: string, cwd: string, variables = {}): Promise<string> {
  const options = { cwd, env: { ...OFFLINE, ...variables }, timeout: 600_000 }
  return new Promise((resolve, reject) => {
    execFile('sh', ['-ec', `exec 2>&1; ${script}`], options, (error, output) =>
      error === null ? resolve(output) : reject(new Error(`${script}\n${output}`)),
    )
  })
}
