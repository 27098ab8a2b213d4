// Keeps the tokens and TLS files in a served machine's volume in step with the secret and --tls-dir.
// The processes read only these copies, so one that restarts never meets a faulty source.
//
// Credentials only move forwards. The volume records its secret's revision, and keeps its files if
// it is given a lower one. A machine that has missed a step learns of it from the others.

import { X509Certificate } from 'node:crypto'
import { RETIRED_SUFFIX } from '../../../../server/credentials/peer-tokens.ts'
import { stampOf } from '../../../../server/credentials/reloaded-file.ts'
import { isSystemError } from '../../../../server/credentials/secrets.ts'
import { every } from '../../../../server/process/aligned-timer.ts'
import { describe, type Lifecycle, Refusal } from '../../../../server/process/lifecycle.ts'
import { isTransient, transient } from '../../../../server/process/transient.ts'
import { certificateBlocks, validityFault } from '../../../../server/tls/certificates.ts'
import { issuedAt } from '../../provision/x509.ts'
import { FILES, isManaged, type MachineFile, readMachineFile } from '../folder.ts'
import { readTlsDir, selfIssued, type TlsFiles, tlsDirFiles } from './certificate-source.ts'
import {
  type ClusterSecret,
  fileTokensOf,
  fingerprintOf,
  hasReplaced,
  joinTokensOf,
  peerTokenOf,
  readClusterSecret,
  withoutReplaced,
} from './cluster-secret.ts'
import {
  isBarred,
  readSecretRecord,
  recordOf,
  type SecretRecord,
  withTrusted,
} from './secret-record.ts'
import type { ServeOptions } from './serve-flags.ts'
import type { Volume } from './volume.ts'

type Options = Pick<ServeOptions, 'secretFile' | 'tlsDir' | 'aliases'> & { readonly host: string }
type Files = Readonly<Record<string, string>>

/** Polling also notices the swapped symbolic links of a Kubernetes Secret. */
const POLL_MS = 2_000
/** How often the certificate's age is checked while no file changes. */
const RENEWAL_CHECK_MS = 3_600_000

export class DerivedCredentials {
  /** Describes the volume's files. Its fingerprint is '' while their secret is unknown. */
  record: SecretRecord
  /** Why the latest sources are not in use; null if they are. */
  problem: string | null = null
  private readonly volume: Volume
  private readonly options: Options
  private machine: MachineFile | null
  /** What the volume's tokens derive from; null if this run has only been given older secrets. */
  private secret: ClusterSecret | null = null
  /** The highest revision that another machine has shown. */
  private clusterRevision = 0
  /** The sources at the last check. */
  private checkedStamp = ''
  private turn: Promise<unknown> = Promise.resolve()
  private poll: () => Promise<void> = async () => {}

  /** Writes nothing. */
  constructor(volume: Volume, options: Options, secret: ClusterSecret) {
    this.volume = volume
    this.options = options
    this.machine = isManaged(volume.folder) ? readMachineFile(volume.folder) : null
    const unknown = { ...recordOf(secret), revision: 0, fingerprint: '' }
    this.record = readSecretRecord(volume.at(FILES.secretRecord)) ?? unknown
  }

  /** When the secret's last rotation began, ms since 1970; undefined without one, or if unknown. */
  get rotatedAt(): number | undefined {
    if (this.secret === null || this.secret.revision === 0) return undefined
    return Math.max(...this.secret.cas.map(issuedAt))
  }

  /** Whether a later revision on another machine would make this one drop a CA or a key. */
  get mayBeSuperseded(): boolean {
    return hasReplaced(this.record) && !this.record.isSuperseded
  }

  /**
   * Resolves to whether a file has changed. Rejects and writes nothing if a source is faulty. An
   * outdated source only sets `problem`, so that the machine also starts with it.
   */
  async update(): Promise<boolean> {
    const { secretFile, tlsDir, host, aliases } = this.options
    const given = await blaming('--secret-file', () => readClusterSecret(secretFile))
    const isOlder = this.isOlder(given)
    if (!isOlder) await blaming('--secret-file', () => this.checkRelated(given))
    const secret = isOlder ? null : this.isSuperseded(given) ? withoutReplaced(given) : given
    const record = secret === null ? this.record : this.recordAfter(given, secret)
    const tls = await (tlsDir === undefined
      ? blaming(
          '--secret-file',
          () => secret && selfIssued(this.volume, secret, [host, ...aliases]),
        )
      : blaming('--tls-dir', () => readTlsDir(tlsDir, { host })))
    const trust = this.trustAfter(record, tls)
    const hasChanged = await this.volume.write({
      ...trust.files,
      ...(secret && this.tokenFiles(secret)),
      // It goes last, so that it never describes files that a crash has left out.
      [FILES.secretRecord]: `${JSON.stringify(trust.record)}\n`,
    })
    this.record = trust.record
    this.secret = secret ?? this.secret
    this.problem = secret === given ? trust.problem : this.outdatedText(given)
    return hasChanged
  }

  /**
   * A machine starts with the files that it has if the disk takes no new ones, such as a certificate
   * that is due for renewal. `follow` then reports it, and keeps trying.
   */
  async updateAtStart(): Promise<void> {
    try {
      await this.update()
    } catch (error) {
      if (!isSystemError(error)) throw error
      const [stored] = certificateBlocks(this.volume.read(FILES.tlsCert) ?? '')
      if (stored === undefined || validityFault(new X509Certificate(stored)) !== null) throw error
      if (this.machine !== null) return
      // Without a cluster, nothing else shows that the files are those of this secret.
      const given = readClusterSecret(this.options.secretFile)
      const secret = this.isSuperseded(given) ? withoutReplaced(given) : given
      if (this.volume.read(FILES.tokens) !== this.tokenFiles(secret)[FILES.tokens]) throw error
      this.secret = secret
    }
  }

  /** Writes the files that need the cluster's id. */
  enter(machine: MachineFile): Promise<void> {
    return this.inTurn(async () => {
      if (machine.cluster !== this.machine?.cluster) {
        if (this.secret === null)
          throw new Refusal(this.problem ?? `cannot write to ${this.volume.folder}`)
        // A crash must not leave the token of one cluster beside the id of another.
        await this.volume.write({ [FILES.peerToken]: '' })
      }
      this.machine = machine
      await this.volume.write({
        [FILES.machine]: `${JSON.stringify(machine, null, 2)}\n`,
        ...(this.secret && this.peerFiles(this.secret)),
      })
    })
  }

  /** Takes note of another machine's revision. Resolves once the files reflect it, or cannot. */
  async onRevision(revision: number): Promise<void> {
    if (revision <= this.clusterRevision) return
    this.clusterRevision = revision
    await this.poll()
  }

  /** Updates the files from now on, also at SIGHUP. Returns a function that ends the polling. */
  follow(
    { log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>,
    onChange: () => void,
  ): () => Promise<void> {
    let logged: string | null = null
    const check = async (): Promise<void> => {
      const stamp = this.stamp()
      if (stamp === this.checkedStamp && this.problem === null) return
      this.checkedStamp = stamp
      const hasChanged = await this.update().catch(cause => {
        this.problem = describe(cause)
        return false
      })
      const { problem: error, record } = this
      if (hasChanged) onChange()
      if (error === null && (hasChanged || logged !== null))
        log('info', 'updated the credentials', { revision: record.revision })
      if (error !== null && error !== logged)
        log('error', 'failed to update the credentials: keeping the previous ones', { error })
      logged = error
    }
    this.poll = () => this.inTurn(check)
    onReload(this.poll)
    // A check may wait for a stalled disk, and the next ones must not pile up behind it.
    let isPolling = false
    const stopPolls = every(POLL_MS, async () => {
      if (isPolling) return
      isPolling = true
      await this.poll()
      isPolling = false
    })
    return () => {
      stopPolls()
      return this.inTurn(async () => {})
    }
  }

  private inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.turn.then(work)
    this.turn = done.catch(() => undefined)
    return done
  }

  private stamp(): string {
    const { secretFile, tlsDir } = this.options
    const sources = [secretFile, ...(tlsDir === undefined ? [] : tlsDirFiles(tlsDir))]
    const hour = Math.floor(Date.now() / RENEWAL_CHECK_MS)
    return [...sources.map(stampOf), hour, this.clusterRevision].join()
  }

  /** Whether it is this cluster's secret from before a step that the volume has taken. */
  private isOlder({ revision, keys }: ClusterSecret): boolean {
    const { machine } = this
    if (machine === null) return false
    const hasTokenIn = (path: string): boolean =>
      keys.some(({ seed }) => this.volume.read(path)?.includes(peerTokenOf(seed, machine)))
    // Release 0.6.0 retires tokens too, and keeps no record.
    if (hasTokenIn(FILES.peerToken + RETIRED_SUFFIX)) return true
    return revision < this.record.revision && hasTokenIn(FILES.peerToken)
  }

  /** A step begins once all machines have the one before, so none needs what this one has replaced. */
  private isSuperseded(given: ClusterSecret): boolean {
    const { isSuperseded, fingerprint } = this.record
    if (isSuperseded && fingerprint === fingerprintOf(given)) return true
    return hasReplaced(given) && given.revision < this.clusterRevision
  }

  /** Refuses another cluster's secret, which would cut the machine off. */
  private checkRelated(secret: ClusterSecret): void {
    const [inUse] = this.volume.read(FILES.peerToken)?.split('\n') ?? []
    const derived = Object.values(this.peerFiles(secret)).flatMap(text => text.split('\n'))
    if (!inUse || derived.includes(inUse)) return
    throw new Refusal(
      `${this.options.secretFile} is not the secret of the cluster in ${this.volume.folder}`,
    )
  }

  /** `used` is what the machine takes of the `given` secret. */
  private recordAfter(given: ClusterSecret, used: ClusterSecret): SecretRecord {
    const { removedCas } = this.record
    return {
      ...recordOf(given),
      joinTokens: joinTokensOf(used),
      isSuperseded: used !== given,
      removedCas,
    }
  }

  /** The TLS files to write, which are none if they bring back a CA from before a rotation. */
  private trustAfter(
    record: SecretRecord,
    tls: TlsFiles | null,
  ): { readonly files: Files; readonly record: SecretRecord; readonly problem: string | null } {
    if (tls === null) return { files: {}, record, problem: null }
    const files = { [FILES.tlsCa]: tls.ca, [FILES.tlsKey]: tls.key, [FILES.tlsCert]: tls.cert }
    if (this.options.tlsDir === undefined) return { files, record, problem: null }
    const after = fingerprintsIn(tls.ca)
    const barred = after.find(fingerprint => isBarred(record, fingerprint))
    if (barred !== undefined) {
      const problem = `--tls-dir: ca.crt has the CA ${barred}, which was removed before a rotation of the secret`
      return { files: {}, record, problem }
    }
    const before = fingerprintsIn(this.volume.read(FILES.tlsCa) ?? '')
    return { files, record: withTrusted(record, { before, after }), problem: null }
  }

  private outdatedText({ revision }: ClusterSecret): string {
    return `--secret-file: ${this.options.secretFile} has revision ${revision}, which is older than the cluster's`
  }

  private tokenFiles(secret: ClusterSecret): Files {
    return {
      [FILES.tokens]: `${JSON.stringify(fileTokensOf(secret))}\n`,
      ...this.peerFiles(secret),
    }
  }

  private peerFiles({ keys, retiredSeeds }: ClusterSecret): Files {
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

function fingerprintsIn(bundle: string): readonly string[] {
  return certificateBlocks(bundle).map(block => new X509Certificate(block).fingerprint256)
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
