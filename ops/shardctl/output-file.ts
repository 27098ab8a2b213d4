// A file that a command builds in a scratch directory. It gets its name only when it is complete.

import { rmSync } from 'node:fs'
import { chmod, lstat, mkdtemp } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isCode } from '../../server/credentials/secrets.ts'
import { givenPath, invocation } from '../../server/process/invocation.ts'
import { exitBySignal } from '../../server/process/standard-output.ts'
import { commitDraft } from '../../server/storage/atomic-file.ts'
import { refuseRemote } from './local-path.ts'
import { UsageError } from './session.ts'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/**
 * Calls `build` to write the file `draft`, then renames it to `given`. `build` may put temporary
 * files beside the draft. Returns the result of `build`, plus the file's size.
 */
export async function buildFile<T extends object>(
  given: string,
  { force = false }: { readonly force?: boolean },
  build: (draft: string) => Promise<T>,
): Promise<T & { readonly bytes: number }> {
  refuseRemote(given, 'output')
  const path = givenPath(given)
  const scratch = await scratchFor(path, force)
  const cleanUp = (): void => {
    for (const signal of SIGNALS) invocation().signals.off(signal, onSignal)
    rmSync(scratch, { recursive: true, force: true })
  }
  const onSignal = (signal: NodeJS.Signals): void => {
    cleanUp()
    exitBySignal(signal)
  }
  for (const signal of SIGNALS) invocation().signals.on(signal, onSignal)
  try {
    const draft = join(scratch, 'draft')
    const result = await build(draft)
    await chmod(draft, 0o600)
    const bytes = (await lstat(draft)).size
    await commitDraft(draft, path)
    return { ...result, bytes }
  } finally {
    cleanUp()
  }
}

async function scratchFor(path: string, force: boolean): Promise<string> {
  const existing = await lstat(path).catch(() => null)
  if (/^-?$|\/$/.test(path) || existing?.isFile() === false) {
    throw new UsageError(`the output must be a regular file, not "${path}"`)
  }
  if (existing !== null && !force) throw new UsageError(`${path} exists; --force replaces it`)
  return mkdtemp(`${path}.partial-`).catch((error: Error) => {
    const reason = isCode(error, 'ENOENT') ? `${dirname(path)} does not exist` : error.message
    throw new UsageError(`cannot write ${path}: ${reason}`)
  })
}
