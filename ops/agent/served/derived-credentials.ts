// Keeps the tokens and TLS files in a served machine's volume in step with the secret and --tls-dir.
// The processes read only these copies, so one that restarts never meets a faulty source.

import { RETIRED_SUFFIX } from '../../../server/credentials/peer-tokens.ts'
import { stampOf } from '../../../server/credentials/reloaded-file.ts'
import { every } from '../../../server/process/aligned-timer.ts'
import { describe, type Lifecycle, Refusal } from '../../../server/process/lifecycle.ts'
import { isTransient, transient } from '../../../server/process/transient.ts'
import { isOutOfRoom } from '../../../server/storage/log/files.ts'
import { FILES, isManaged, type MachineFile, readMachineFile } from '../folder.ts'
import { readTlsDir, selfIssued, tlsDirFiles } from './certificate-source.ts'
import {
  adminTokensOf,
  type ClusterSecret,
  peerTokenOf,
  readClusterSecret,
} from './cluster-secret.ts'
import type { ServeOptions } from './serve-flags.ts'
import type { Volume } from './volume.ts'

type Options = Pick<ServeOptions, 'secretFile' | 'tlsDir' | 'aliases'> & { readonly host: string }

/** Polling also notices the swapped symbolic links of a Kubernetes Secret. */
const POLL_MS = 2_000
/** How often the certificate's age is checked while no file changes. */
const RENEWAL_CHECK_MS = 3_600_000

export class DerivedCredentials {
  /** The secret from which the volume's files derive. */
  secret: ClusterSecret
  /** Why the latest sources are not in use; null if they are. */
  problem: string | null = null
  private readonly volume: Volume
  private readonly options: Options
  private machine: MachineFile | null

  /** Writes nothing. */
  constructor(volume: Volume, options: Options, secret: ClusterSecret) {
    this.volume = volume
    this.options = options
    this.secret = secret
    this.machine = isManaged(volume.folder) ? readMachineFile(volume.folder) : null
  }

  /** Resolves to whether a file has changed. Writes nothing if a source is faulty. */
  async update(): Promise<boolean> {
    const { secretFile, tlsDir, host, aliases } = this.options
    const secret = await blaming('--secret-file', () => this.related(readClusterSecret(secretFile)))
    const { ca, key, cert } = await (tlsDir === undefined
      ? blaming('--secret-file', () => selfIssued(this.volume, secret, [host, ...aliases]))
      : blaming('--tls-dir', () => readTlsDir(tlsDir, { host })))
    const hasChanged = this.volume.write({
      [FILES.tlsCa]: ca,
      [FILES.tlsKey]: key,
      [FILES.tlsCert]: cert,
      [FILES.tokens]: `${JSON.stringify(adminTokensOf(secret))}\n`,
      ...this.peerFiles(secret),
    })
    this.secret = secret
    return hasChanged
  }

  /**
   * A member starts with the files that it has if the disk has no room for new ones, such as a
   * certificate that is due for renewal. `follow` then reports it, and keeps trying.
   */
  async updateAtStart(): Promise<void> {
    try {
      await this.update()
    } catch (error) {
      if (this.machine === null || !isOutOfRoom(error)) throw error
    }
  }

  /** Writes the files that need the cluster's id. */
  enter(machine: MachineFile): void {
    // A crash must not leave the token of one cluster beside the id of another.
    if (machine.cluster !== this.machine?.cluster) this.volume.write({ [FILES.peerToken]: '' })
    this.machine = machine
    const text = `${JSON.stringify(machine, null, 2)}\n`
    this.volume.write({ [FILES.machine]: text, ...this.peerFiles(this.secret) })
  }

  /** Updates the files from now on, also at SIGHUP. Returns a function that ends the polling. */
  follow({ log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>, onChange: () => void): () => void {
    let known = ''
    let turn = Promise.resolve()
    const check = async (): Promise<void> => {
      const stamp = this.stamp()
      if (stamp === known && this.problem === null) return
      known = stamp
      try {
        if ((await this.update()) || this.problem !== null) {
          log('info', 'updated the credentials', { revision: this.secret.revision })
          onChange()
        }
        this.problem = null
      } catch (cause) {
        const error = describe(cause)
        if (error !== this.problem)
          log('error', 'failed to update the credentials: keeping the previous ones', { error })
        this.problem = error
      }
    }
    const poll = (): void => {
      turn = turn.then(check)
    }
    onReload(poll)
    return every(POLL_MS, poll)
  }

  private stamp(): string {
    const { secretFile, tlsDir } = this.options
    const sources = [secretFile, ...(tlsDir === undefined ? [] : tlsDirFiles(tlsDir))]
    return [...sources.map(stampOf), Math.floor(Date.now() / RENEWAL_CHECK_MS)].join()
  }

  /** Refuses another cluster's secret, or one that was rotated out: either cuts the machine off. */
  private related(secret: ClusterSecret): ClusterSecret {
    const [inUse] = this.volume.read(FILES.peerToken)?.split('\n') ?? []
    const derived = Object.values(this.peerFiles(secret)).flatMap(text => text.split('\n'))
    if (!inUse || derived.includes(inUse)) return secret
    throw new Refusal(
      `${this.options.secretFile} is not the secret of the cluster in ${this.volume.folder}, or is an outdated one`,
    )
  }

  private peerFiles({ keys, retiredSeeds }: ClusterSecret): Readonly<Record<string, string>> {
    const { machine } = this
    if (machine === null) return {}
    const textOf = (seeds: readonly string[]): string =>
      seeds.map(seed => `${peerTokenOf(seed, machine)}\n`).join('')
    return {
      ...(retiredSeeds.length > 0 && { [FILES.peerToken + RETIRED_SUFFIX]: textOf(retiredSeeds) }),
      [FILES.peerToken]: textOf(keys.map(({ seed }) => seed)),
    }
  }
}

/** Puts the flag's name before any failure of `work`. */
export async function blaming<T>(flag: string, work: () => T | Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const refusal = new Refusal(`${flag}: ${describe(error)}`)
    throw isTransient(error) ? transient(refusal) : refusal
  }
}
