// Reads and writes the header of an encrypted backup. Such a backup is an age file
// (https://age-encryption.org/v1) whose plaintext is an ordinary backup.
//
// An age header has one section (stanza) per recipient. We append a stanza of our own, which age
// skips. It holds the summary: what pruning and the overwrite checks need to know, in clear text.
// Being part of the file, the summary survives every copy and rename. Its checksums tie it to the
// ciphertext for readers without a key, and age's MAC authenticates it for those with one.
//
// The stanza follows those of the recipients. Its body is the `Summary` as JSON, padded with
// spaces, and then the SHA-256 of the header up to the body and of the padded JSON. In an
// unfinished file the body is all zeros. The file keeps the name *.backup, and readers tell it by
// its first line.

import { createHash, createHmac, hkdfSync } from 'node:crypto'
import { CHECKSUM_BYTES, type Header } from '../frames.ts'
import type { Input } from '../input.ts'
import type { Cut } from '../records.ts'

export const AGE_SIGNATURE = 'age-encryption.org/'
export const STANZA_TYPE = 'shardglass-backup'

export type Summary = {
  readonly header: Header
  /** The backup's cut, with its lists of shards left empty because they have no bound here. */
  readonly cut: Cut
  readonly records: number
  /** The last checksum of the backup inside. */
  readonly checksum: string
  /** The size of everything after the age header, which `payloadSha256` covers too. */
  readonly payloadBytes: number
  readonly payloadSha256: string
}

export type Contents = Pick<Summary, 'header' | 'cut' | 'records' | 'checksum'>

/** The size limit of an age header: enough for the most recipients, all with post-quantum keys. */
const HEADER_BYTES_MAX = 256 * 1024
const STANZA_LINE = `\n-> ${STANZA_TYPE}\n`
const MAC_LINE = /\n--- [A-Za-z\d+/]{43}\n$/
const BODY_COLUMNS = 64

/**
 * The part of the contents that may be shown in clear text. The header's random id is replaced by
 * its hash: every checksum depends on that id, so nobody can use the published checksums to confirm
 * a guess of the records.
 */
export function disclosed({ header, cut, records, checksum }: Contents): Contents {
  const id = createHash('sha256').update(header.id).digest('hex')
  const lists = { times: [], ...(cut.heldShards && { heldShards: [] }) }
  return { header: { ...header, id }, cut: { ...cut, ...lists }, records, checksum }
}

/** Reads the age header as Latin-1 text, up to and including the line of the MAC. */
export async function readAgeHeader(input: Input): Promise<string> {
  let header = ''
  while (header.length < HEADER_BYTES_MAX) {
    const line = await input.line(HEADER_BYTES_MAX)
    if (header === '' && line.endsWith('\r\n')) {
      throw input.damaged(0, 'its line endings were converted')
    }
    header += line
    if (!line.startsWith('---')) continue
    if (MAC_LINE.test(header)) return header
    break
  }
  throw input.damaged(0, 'its age header is invalid')
}

/**
 * Writes the summary into our stanza, which is the last, and recomputes the MAC. The length of the
 * header does not change.
 */
export function withSummary(ageHeader: string, summary: Summary, fileKey: Uint8Array): Buffer {
  const stanza = stanzaIn(ageHeader)
  const json = Buffer.from(JSON.stringify(summary))
  const room = (stanza?.body.length ?? 0) - CHECKSUM_BYTES
  if (stanza === null || json.length > room)
    throw new Error('the summary of the backup is too long')
  const padded = Buffer.alloc(room, ' ')
  json.copy(padded)
  const body = Buffer.concat([padded, checksumOf(stanza.before, padded)])
  const signed = `${stanza.before}${bodyText(body)}\n---`
  const macKey = Buffer.from(hkdfSync('sha256', fileKey, '', 'header', 32))
  const mac = createHmac('sha256', macKey).update(signed).digest()
  return Buffer.from(`${signed} ${base64Of(mac)}\n`)
}

/** The JSON of the summary; null if another program has encrypted the file. */
export function summaryIn(ageHeader: string, input: Input): Buffer | null {
  const stanza = stanzaIn(ageHeader)
  if (stanza === null) return null
  const { before, text, body } = stanza
  if (body.every(byte => byte === 0)) throw input.truncated('its writer did not finish it')
  const json = body.subarray(0, -CHECKSUM_BYTES)
  const isIntact = checksumOf(before, json).equals(body.subarray(-CHECKSUM_BYTES))
  if (isIntact && text === bodyText(body)) return json
  throw input.damaged(0, 'the checksum of its age header does not match')
}

function stanzaIn(ageHeader: string) {
  const at = ageHeader.indexOf(STANZA_LINE)
  if (at < 0) return null
  const before = ageHeader.slice(0, at + STANZA_LINE.length)
  const text = ageHeader.slice(before.length).replace(MAC_LINE, '')
  return { before, text, body: Buffer.from(text, 'base64') }
}

/**
 * The summary's checksum. It also covers the recipients' stanzas (`before`), because no key opens
 * the file if they are damaged.
 */
function checksumOf(before: string, json: Uint8Array): Buffer {
  return createHash('sha256').update(before, 'latin1').update(json).digest()
}

/** Encodes a stanza's body in base64 lines. age requires a short last line, even an empty one. */
function bodyText(body: Buffer): string {
  return base64Of(body).replace(new RegExp(`.{${BODY_COLUMNS}}`, 'g'), '$&\n')
}

function base64Of(bytes: Buffer): string {
  return bytes.toString('base64').replace(/=+$/, '')
}
