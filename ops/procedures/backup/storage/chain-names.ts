// The names of a chain's files (docs/reference/formats.md).
//
// A file is named after its cut: SEQUENCE-TIME.backup. A multipart upload needs its name before the
// cut is made, and a bucket cannot rename. Such a file is therefore SEQUENCE.backup, and counts
// once the empty SEQUENCE-TIME.cut is beside it. A copy to the usual name could take so long that
// the cluster's journals overflow.
//
// TIME is in UTC. Only a bucket's files of over 16 MiB have the second form, but both are read in
// folders too. In a folder, a file is written as *.partial with mode 0600, under a name that
// identifies its host and process. It is then synced and renamed, and never changes. A bucket's
// *.partial object only marks a chain's writer, and names its multipart upload.

import { createHash } from 'node:crypto'
import { hostname } from 'node:os'
import { basename } from 'node:path'

/** `at` is the time of the cut, and `holder` the name of the file with the bytes. */
export type NamedCut = { readonly sequence: number; readonly at: number; readonly holder: string }

const DATED = /^(\d{8})-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)\.(?:backup|cut)$/
const UPLOADED = /^\d{8}(?:\.backup|-[\dT.]+Z\.cut)$/
const WRITER = /^\d{8}\.([\da-f]{8})-(\d+)\./

export function datedName(sequence: number, at: number, extension: 'backup' | 'cut'): string {
  return `${padded(sequence)}-${stampOf(at)}.${extension}`
}

export function undatedName(sequence: number): string {
  return `${padded(sequence)}.backup`
}

/** Whether the name is one of the two that a multipart upload leaves. */
export function isOfUpload(name: string): boolean {
  return UPLOADED.test(name)
}

/** The cut that a name stands for; null for any other name. */
export function cutNamed(name: string): NamedCut | null {
  const at = DATED.test(name) ? Date.parse(name.replace(DATED, '$2-$3-$4:$5:$6')) : Number.NaN
  if (Number.isNaN(at)) return null
  const sequence = Number.parseInt(name, 10)
  return { sequence, at, holder: name.endsWith('.cut') ? undatedName(sequence) : name }
}

/** How the name of this process's `*.partial` file begins. */
export function partialStem(sequence: number): string {
  return `${padded(sequence)}.${hostTag()}-${process.pid}`
}

/** The process that a `*.partial` file belongs to; null if a release before 0.4.0 wrote it. */
export function writerOf(path: string): { readonly isLocal: boolean; readonly pid: number } | null {
  const [, host, pid] = WRITER.exec(basename(path)) ?? []
  return host === undefined ? null : { isLocal: host === hostTag(), pid: Number(pid) }
}

/** ISO 8601 without colons, which some file systems forbid. */
export function stampOf(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]/g, '')
}

function hostTag(): string {
  return createHash('sha256').update(hostname()).digest('hex').slice(0, 8)
}

function padded(sequence: number): string {
  return String(sequence).padStart(8, '0')
}
