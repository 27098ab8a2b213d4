// The token files of a development cluster, in a temporary folder. Nodes read credentials only from
// files, and these are all that such a cluster writes.

import { randomBytes } from 'node:crypto'
import { closeSync, existsSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { describe, Refusal } from '../../../server/process/lifecycle.ts'

export type Credentials = {
  readonly files: { readonly tokensFile: string; readonly peerTokenFile: string }
  readonly peerToken: string
  remove(): void
}

/** Where Linux lets a process open its open files again, even deleted ones. */
const OPEN_FILES = '/proc/self/fd'

/**
 * Writes a peer token and the hash of `adminToken`. On Linux the folder is deleted at once and the
 * files stay open, so that not even SIGKILL, with which test frameworks often stop a server, leaves
 * them behind.
 */
export function writeCredentials(adminToken: string): Credentials {
  try {
    return writeFiles(adminToken)
  } catch (cause) {
    const failure = `cannot write to the temporary folder ${tmpdir()} (${describe(cause)})`
    throw new Refusal(`${failure}: set TMPDIR to a writable folder with free space`)
  }
}

function writeFiles(adminToken: string): Credentials {
  const canReopen = existsSync(OPEN_FILES)
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-dev-'))
  const descriptors: number[] = []
  const write = (name: string, text: string): string => {
    const descriptor = openSync(join(folder, name), 'wx', 0o600)
    descriptors.push(descriptor)
    writeFileSync(descriptor, text)
    return canReopen ? `${OPEN_FILES}/${descriptor}` : join(folder, name)
  }
  const removeFolder = (): void => rmSync(folder, { recursive: true, force: true })
  const remove = (): void => {
    for (const descriptor of descriptors.splice(0)) closeSync(descriptor)
    removeFolder()
  }
  try {
    const admin = { name: 'admin', role: 'admin', hash: hashToken(adminToken) }
    const tokensFile = write('tokens.json', JSON.stringify([admin]))
    const peerToken = `sgp_${randomBytes(32).toString('base64url')}`
    const peerTokenFile = write('peer.token', peerToken)
    if (canReopen) removeFolder()
    return { files: { tokensFile, peerTokenFile }, peerToken, remove }
  } catch (error) {
    remove()
    throw error
  }
}
