// Backups in S3. A path is s3://BUCKET/KEY, and a folder is a prefix that has objects.

import type { Retry, Sink } from '../sink.ts'
import type { Entry, FileInfo, OpenChain, Storage, Supervision } from '../storage/storage.ts'
import { addressOf } from './address.ts'
import { BucketChain, removeMarker } from './bucket-chain.ts'
import { hasStatus } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { probeIfMatch, type UploadKind } from './condition-probe.ts'
import { deleteObjects } from './deletes.ts'
import { listObjects, readObject, statObject } from './reads.ts'
import { PART_BYTES, Upload } from './upload.ts'
import { beginMultipart, changedMeanwhile, putObject, type Target } from './writes.ts'

export class BucketStorage implements Storage {
  /** Listing a week of cuts takes over a hundred requests, and each is billed. */
  readonly pruneEveryMs = 3_600_000
  private readonly client: S3Client
  private readonly partBytes: number
  private isKnownVersioned = false

  constructor(client: S3Client, partBytes = PART_BYTES) {
    this.partBytes = partBytes
    this.client = client
  }

  now(): number {
    return this.client.now()
  }

  async prepareWrites(prefix: string, supervision: Supervision): Promise<void> {
    this.client.supervision = supervision
    // Some servers create a bucket at the first write. A listing reports a mistyped name instead.
    const path = prefix.replace(/\/$/, '')
    if (!(await this.isFolder(path)) && path !== prefix) await this.refuseObjectAt(path)
  }

  mayPass(error: unknown): boolean {
    return this.client.mayPass(error)
  }

  join(folder: string, name: string): string {
    return `${folder}/${name}`
  }

  resolve(path: string): string {
    return path
  }

  async isFolder(path: string): Promise<boolean> {
    const { done } = await listObjects(this.client, path).next()
    return done !== true || addressOf(path).key === ''
  }

  stat(path: string): Promise<FileInfo | null> {
    return statObject(this.client, path)
  }

  async list(folder: string): Promise<readonly Entry[]> {
    const entries: Entry[] = []
    for await (const entry of listObjects(this.client, folder)) entries.push(entry)
    return entries
  }

  read(path: string): AsyncIterable<Uint8Array> {
    return readObject(this.client, path)
  }

  /**
   * The commit fails if the object changes after this call. So whatever the caller has found out
   * about the object in between is true of the version that gets replaced.
   */
  async create(path: string): Promise<Sink> {
    const earlier = await statObject(this.client, path)
    return this.sinkTo({ path, replaces: earlier?.etag ?? null })
  }

  openChain(path: string, retry: Retry): OpenChain {
    return new BucketChain(this.client, path, retry)
  }

  /** Copies through this machine: a server's own copy ends at 5 GB, and few make it conditional. */
  async keep({ from, to }: { readonly from: string; readonly to: string }): Promise<void> {
    const copy = this.sinkTo({ path: to, replaces: null })
    try {
      for await (const chunk of this.read(from)) await copy.write(chunk)
      await copy.commit()
    } finally {
      await copy.discard()
    }
  }

  async remove(paths: readonly string[]): Promise<void> {
    if (!(await deleteObjects(this.client, paths)) || this.isKnownVersioned) return
    this.isKnownVersioned = true
    this.client.warn(
      'the bucket is versioned, so deleted chains take space until a lifecycle rule expires noncurrent versions',
    )
  }

  removePartial(path: string): Promise<void> {
    return removeMarker(this.client, path)
  }

  /** A prefix vanishes with its last object. */
  removeIfEmpty(): Promise<void> {
    return Promise.resolve()
  }

  /** A new folder would hide the backup of the same name from a restore. */
  private async refuseObjectAt(folder: string): Promise<void> {
    const object = await this.stat(folder).catch(error => {
      // A policy for FOLDER/* does not cover the name itself.
      if (!hasStatus(error, 403)) throw error
    })
    if (object?.bytes) throw new RangeError(`--follow needs a directory, and ${folder} is a file`)
  }

  private sinkTo(target: Target): Sink & { commit(): Promise<void> } {
    const upload = new Upload(async () => {
      const multipart = await beginMultipart(this.client, await this.probed(target, 'multipart'))
      return { ...multipart, complete: () => this.recheck(target).then(multipart.complete) }
    }, this.partBytes)
    const putWhole = async (body: Uint8Array): Promise<void> => {
      const probed = await this.probed(target, 'whole')
      await this.recheck(target)
      await putObject(this.client, probed, body)
    }
    const { write, rewriteStart, discard } = upload
    return { write, rewriteStart, discard, commit: () => upload.finish(putWhole) }
  }

  private async probed(target: Target, kind: UploadKind): Promise<Target> {
    if (target.replaces === null) return target
    const ifMatch = await probeIfMatch(this.client, target.path, kind)
    if (ifMatch === 'unsupported') {
      const uploads = kind === 'multipart' ? ' on multipart uploads' : ''
      this.client.warn(
        `the bucket's server does not enforce If-Match${uploads}: let no other job write ${target.path}, or give each backup a new name`,
      )
    }
    return { ...target, ifMatch }
  }

  /** The last look before a write, and the only guard on a server that ignores conditions. */
  private async recheck({ path, replaces }: Target): Promise<void> {
    const found = await statObject(this.client, path)
    if ((found?.etag ?? null) !== replaces) throw changedMeanwhile(path)
  }
}
