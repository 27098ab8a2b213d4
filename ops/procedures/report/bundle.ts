// Collects the files of a support report. A part that fails is listed as missing, and the others
// continue.

import { createWriteStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { redactUrls } from './redaction.ts'

export type MissingPart = { readonly part: string; readonly reason: string }

/** A report does not show who has made it. */
const ATTRIBUTES = { type: 'file', mode: 0o644, uid: 0, gid: 0 } as const

export class Bundle {
  readonly missing: MissingPart[] = []
  private readonly path: string
  /** Name in the bundle → scratch file. */
  private readonly files = new Map<string, string>()
  private scratchFiles = 0

  /** `path` is the .tar.gz to write. Scratch files go beside it, and the caller removes them. */
  constructor(path: string) {
    this.path = path
  }

  get names(): readonly string[] {
    return [...this.files.keys()].sort()
  }

  /** Runs `collect`. If that fails, lists the part as missing instead of rejecting. */
  async attempt(part: string, collect: () => Promise<void>): Promise<void> {
    try {
      await collect()
    } catch (error) {
      this.addMissing(part, error instanceof Error ? error.message : String(error))
    }
  }

  addMissing(part: string, reason: string): void {
    this.missing.push({ part: redactUrls(part), reason: redactUrls(reason) })
  }

  async addFile(name: string, write: (path: string) => Promise<unknown>): Promise<void> {
    const path = `${this.path}.${this.scratchFiles++}`
    await write(path)
    this.files.set(name, path)
  }

  addText(name: string, text: string): Promise<void> {
    return this.addFile(name, path => writeFile(path, `${redactUrls(text).trimEnd()}\n`))
  }

  addJson(name: string, value: unknown): Promise<void> {
    return this.addText(name, JSON.stringify(value, null, 2))
  }

  /** Writes the .tar.gz, with all files below `folder`. */
  async pack(folder: string): Promise<void> {
    const { packTar } = await import('modern-tar/fs')
    const entries = [...this.files]
      .sort()
      .map(([name, source]) => ({ ...ATTRIBUTES, source, target: `${folder}/${name}` }))
    await pipeline(packTar(entries), createGzip(), createWriteStream(this.path))
  }
}
