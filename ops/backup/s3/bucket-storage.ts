// Backups in S3. A path is s3://BUCKET/KEY, and a folder is a prefix that has objects.

import type { Sink } from '../sink.ts'
import type { Entry, FileInfo, OpenChain, Storage, Supervision } from '../storage/storage.ts'
import { addressOf } from './address.ts'
import { BucketChain, removeMarker } from './bucket-chain.ts'
import { hasStatus } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { probeConditions } from './condition-probe.ts'
import { listObjects, readObject, statObject } from './reads.ts'
import { Upload } from './upload.ts'
import { beginMultipart, putObject, type Target } from './writes.ts'
import { textElement } from './xml.ts'

/** S3's limit for one request. */
const DELETED_KEYS_MAX = 1_000

export class BucketStorage implements Storage {
  /** Listing a week of cuts takes over a hundred requests, and each is billed. */
  readonly pruneEveryMs = 3_600_000
  private readonly client: S3Client

  constructor(client: S3Client) {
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
    await probeConditions(this.client, prefix)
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

  openChain(path: string): OpenChain {
    return new BucketChain(this.client, path)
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
    for (let at = 0; at < paths.length; at += DELETED_KEYS_MAX) {
      const batch = paths.slice(at, at + DELETED_KEYS_MAX).map(addressOf)
      const objects = batch.map(({ key }) => `<Object>${textElement('Key', key)}</Object>`)
      const body = Buffer.from(`<Delete><Quiet>true</Quiet>${objects.join('')}</Delete>`)
      await this.client.send({
        method: 'POST',
        path: `s3://${batch[0]?.bucket}`,
        query: { delete: '' },
        body,
      })
    }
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
    const upload = new Upload(() => beginMultipart(this.client, target))
    const commit = (): Promise<void> => upload.finish(body => putObject(this.client, target, body))
    const { write, rewriteStart, discard } = upload
    return { write, rewriteStart, discard, commit }
  }
}
