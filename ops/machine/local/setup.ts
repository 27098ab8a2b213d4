// Prepares a process of the local cluster: creates the folder and secrets at the first start, and
// expands `--local NAME` into that process's flags.

import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, statSync } from 'node:fs'
import { trialClusterId } from '../../../server/base/trial-cluster.ts'
import { createOnce } from '../../../server/credentials/secrets.ts'
import { lastValue } from '../../../server/process/arguments.ts'
import {
  accessProblem,
  foreignFile,
  isWritableByOthers,
  notMade,
  shownMode,
} from '../../../server/process/file-access.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { type LocalCluster, localCluster, localFlags } from './defaults.ts'

/** Adds the flags that `--local NAME` stands for. Flags already in `argv` take precedence. */
export function expandLocal(argv: readonly string[]): readonly string[] {
  const name = lastValue(argv, '--local')
  if (name === undefined) return argv
  const cluster = localCluster()
  const expanded = localFlags(cluster, name, ensureSecrets(cluster))
  if (expanded === null) throw new Refusal(`--local: no process "${name}" in the local cluster`)
  const isGiven = (word = ''): boolean =>
    word.startsWith('--') && lastValue(argv, word) !== undefined
  return [...expanded.filter((word, at) => !isGiven(word) && !isGiven(expanded[at - 1])), ...argv]
}

/** Creates any missing secrets. Returns the cluster's id. */
export function ensureSecrets(cluster: LocalCluster): string {
  const { folder, files } = cluster
  openFolder(folder)
  refuseOtherPorts(cluster)
  const admin = createOnce(files.adminToken, () => `sg_${randomBytes(32).toString('base64url')}`)
  createOnce(files.peerToken, () => `sgp_${randomBytes(32).toString('base64url')}`)
  createOnce(files.etcdPassword, () => randomBytes(32).toString('hex'))
  const reader = createOnce(files.readerToken, () => `sg_${randomBytes(32).toString('base64url')}`)
  createOnce(files.tokens, () => tokenRecords({ admin, reader }))
  return createOnce(files.cluster, () => trialClusterId('local', randomBytes(6)))
}

/** Creates the folder, or throws an error that explains why it or its contents cannot be used. */
function openFolder(folder: string): void {
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
  } catch (error) {
    throw notMade(folder, error, why => new Error(`${folder} cannot be created: ${why}`))
  }
  const stats = statSync(folder)
  if (isWritableByOthers(stats)) {
    const mode = shownMode(stats)
    throw new Error(
      `${folder} is writable by other users (mode ${mode}); run: chmod go-w ${folder}`,
    )
  }
  const problem = accessProblem(folder) ?? foreignFile(folder)
  if (problem === null) return
  throw new Error(`${folder} cannot be used: ${problem}; change its owner to this user (chown -R)`)
}

/**
 * Throws if the base port differs from that of the first start. The configuration holds the groups'
 * original ports, so they would be unreachable on others.
 */
function refuseOtherPorts({ basePort, folder, files }: LocalCluster): void {
  const first = createOnce(files.basePort, () => String(basePort))
  if (first === String(basePort)) return
  throw new Error(
    `the cluster in ${folder} uses base port ${first}, not ${basePort}: start it with ` +
      `SHARDGLASS_BASE_PORT=${first}, or another with SHARDGLASS_DATA=data-${basePort}`,
  )
}

/** Returns the content of the tokens file. It holds only hashes, so it reveals no usable token. */
function tokenRecords(tokens: { readonly admin: string; readonly reader: string }): string {
  const records = Object.entries(tokens).map(([role, token]) => {
    return { name: role, role, hash: createHash('sha256').update(token).digest('hex') }
  })
  return JSON.stringify(records, null, 2)
}
