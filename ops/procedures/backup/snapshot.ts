// The state at one cut, as a backup file or a chain of them holds it. Opening reads and verifies
// everything once, so that a restore never begins with a backup that it cannot finish.

import { isRow } from '../../../server/base/keyspace-rows.ts'
import { mergeTokens, NO_TOKENS, type TokenList } from '../../../server/base/tokens.ts'
import { hasKeys, type Inventory, InventoryTaker } from '../../../server/shardkv/inventory.ts'
import { type Reading, readBackup } from './file-reader.ts'
import { type Chain, chainAt, chainsIn } from './folder.ts'
import { BackupError, type Header, type SavedJob } from './frames.ts'
import { cutOf, firstReadable, hasHadKeys, inspectChains, type KnownChain } from './inspection.ts'
import { chooseCluster, type Wanted } from './lineage.ts'
import { addToInventory, type Cut, isKeyRecord, type KeyRecord, type Origin } from './records.ts'
import { tokensAfter } from './saved-tokens.ts'
import { storageOf } from './storage/location.ts'
import { readAhead } from './storage/read-ahead.ts'

export type BackupFile = {
  readonly name: string
  /** The time of the cut according to the file's name. */
  readonly at?: number
  readonly bytes?: number | undefined
  readonly reading?: Reading
  read(): AsyncIterable<Uint8Array>
}

export type Snapshot = {
  /** The last checksum, which covers every byte of every file. */
  readonly id: string
  readonly origin: Origin
  readonly cut: Cut
  readonly files: number
  readonly bytes: number
  readonly records: number
  /** The puts and deletes among the records; null if an encrypted file was not decrypted. */
  readonly keyRecords: number | null
  /** What it holds at the cut. Empty if an encrypted file was not decrypted. */
  readonly inventory: Inventory
  /** Whether it can bring no key back. Without the key of an encrypted backup, earlier cuts count. */
  readonly isEmpty: boolean
  /** Whether it has rows of keyspaces. False if an encrypted file was not decrypted. */
  readonly hasKeyspaces: boolean
  /** Whether some of those rows can be read only from cluster version 7 on. */
  readonly needsVersion7: boolean
  /** If the wanted time lies between two chains: the time of the later one's first cut. */
  readonly resumedAt?: number | undefined
  /** The backup jobs that had a deadline. */
  readonly jobs: readonly SavedJob[]
  /** The tokens as of the cut. */
  readonly tokens: TokenList
  /** The time of the newest cut whose tokens apply: this one, or that of `laterTokens`. */
  readonly lastAt: number
  /** Reads the tokens of the folder's newest cut, if that is later than this one. */
  laterTokens(): Promise<TokenList>
  /** Reads the files again. The last record of a key is its state at the cut. */
  writes(onRead?: OnRead): AsyncIterable<readonly KeyRecord[]>
}

/** Called with the number of bytes just read. */
type OnRead = (bytes: number) => void

/** What the verifying pass records for the restoring pass. */
type Index = {
  /** The id in each file's header. */
  readonly ids: string[]
  /** shard → the position of its last `rescan` record, counted over all files. */
  readonly rescans: Map<number, number>
}

/**
 * A verified snapshot. `filledAt` is the time of the last cut whose inventory had keys; null if there
 * is no such cut.
 */
type Verified = { readonly snapshot: Snapshot; readonly filledAt: number | null }
type Read = (files: readonly BackupFile[]) => Promise<Verified>

type Opening = Partial<Wanted> & { readonly onRead?: OnRead; readonly reading?: Reading }

/** Opens a backup file, or a folder's last cut that is not after `at`. */
export async function openSnapshot(path: string, opening: Opening = {}): Promise<Snapshot> {
  const { at = Number.POSITIVE_INFINITY, fromCluster, onRead, reading = {} } = opening
  const read: Read = files =>
    readAll(
      files.map(file => ({ ...file, reading })),
      onRead,
    )
  if (!(await storageOf(path).isFolder(path)))
    return notAfter(at, (await read([fileAt(path)])).snapshot)
  const known = await inspectChains(await usableChains(path))
  const choice = await chooseCluster(known, { at, fromCluster })
  const isLatest = !Number.isFinite(at)
  const chains = isLatest ? await withoutMisdated(choice.chains) : choice.chains
  const found = await read(filesUpTo(chains, at))
  if (isLatest) await refuseIfEmptied(found, chains, read)
  const { snapshot } = found
  const laterTokens = () => tokensAfter(choice.lineage, snapshot.cut.at, reading)
  const isCovered = chains.some(chain => chain.at <= at && at <= chain.lastAt)
  const resumedAt = isCovered ? undefined : chains.find(chain => chain.at > at)?.at
  const lastAt = Math.max(snapshot.lastAt, ...choice.lineage.flat().map(chain => chain.lastAt))
  return notAfter(at, { ...snapshot, lastAt, laterTokens, resumedAt })
}

/**
 * Drops the chains that are dated in the future but have older data, as their versions show. Before
 * 0.4.0 a cut had the time of the machine that made the backup, whose clock may be ahead.
 */
async function withoutMisdated(chains: readonly KnownChain[]): Promise<readonly KnownChain[]> {
  const isSuspect = ({ origin, lastAt }: KnownChain) =>
    origin?.identity === undefined && lastAt > Date.now()
  const others = chains.filter(chain => !isSuspect(chain))
  const newest = others.toSorted((one, other) => one.lastAt - other.lastAt).at(-1)
  if (newest === undefined || others.length === chains.length) return chains
  const versionOf = async ({ files }: Chain) =>
    (await firstReadable(files.toReversed(), cutOf))?.version ?? 0
  const version = await versionOf(newest)
  for (const chain of chains.filter(isSuspect)) {
    if ((await versionOf(chain)) > version) others.push(chain)
  }
  return others
}

/**
 * Throws if the newest cut is empty but an earlier one has keys. If the cluster has no identity,
 * the empty backup may belong to a rebuilt cluster, so the user must choose.
 */
async function refuseIfEmptied(
  found: Verified,
  chains: readonly KnownChain[],
  read: Read,
): Promise<void> {
  const { origin, cut } = found.snapshot
  if (origin.identity?.bornAt || found.filledAt === cut.at) return
  let { filledAt } = found
  for (const chain of chains.toReversed()) {
    if (filledAt === null && (await hasHadKeys(chain)))
      filledAt = (await read(filesOf(chain))).filledAt
  }
  if (filledAt === null) return
  const choice = `give --at ${isoOf(filledAt)} for the last one with keys, or --at ${isoOf(cut.at)}`
  throw new BackupError(
    'no-backup',
    `the newest cut is empty, as after a rebuild of the cluster: ${choice}`,
  )
}

export function notAfter(at: number, snapshot: Snapshot): Snapshot {
  if (snapshot.cut.at > at) throw tooEarly(at, snapshot.cut.at)
  return snapshot
}

/** The chains that have files; throws if there is none. The folder may itself be a chain. */
export async function usableChains(folder: string): Promise<readonly Chain[]> {
  const all = [await chainAt(folder), ...(await chainsIn(folder))]
  const chains = all.filter(({ files }) => files.length > 0)
  if (chains.length > 0) return chains
  const hint = 'name a backup file, or a folder that backup --follow has written'
  throw new BackupError('no-backup', `${folder} has no finished continuous backup: ${hint}`)
}

function filesUpTo(chains: readonly Chain[], at: number): readonly BackupFile[] {
  let best: { readonly chain: Chain; readonly count: number; readonly at: number } | null = null
  for (const chain of chains) {
    const count = chain.files.findLastIndex(file => file.at <= at) + 1
    const last = chain.files[count - 1]
    if (last !== undefined && last.at >= (best?.at ?? 0)) best = { chain, count, at: last.at }
  }
  if (best === null) throw tooEarly(at, Math.min(...chains.map(({ files }) => files[0]?.at ?? at)))
  // The wanted cut may be in a file that is missing. Reading past the gap reports that.
  const isGapNext = best.at < at && (best.chain.files[best.count]?.sequence ?? 0) > best.count
  return filesOf(best.chain).slice(0, best.count + Number(isGapNext))
}

export function filesOf({ files }: Chain): readonly BackupFile[] {
  return files.map(({ path, at, bytes }) => ({ ...fileAt(path), at, bytes }))
}

export function fileAt(path: string): BackupFile {
  return { name: path, read: () => storageOf(path).read(path) }
}

/** Verifies a full backup and the files that follow it, reading each once. */
export async function verify(files: readonly BackupFile[], onRead?: OnRead): Promise<Snapshot> {
  return (await readAll(files, onRead)).snapshot
}

async function readAll(files: readonly BackupFile[], onRead?: OnRead): Promise<Verified> {
  const index: Index = { ids: [], rescans: new Map() }
  const totals = { files: files.length, bytes: 0, records: 0 }
  const taker = new InventoryTaker()
  const shardsWithRows = new Set<number>()
  let filledAt: number | null = null
  let hasUnreadKeys = false
  let keyRecords: number | null = 0
  let tokens = NO_TOKENS
  let jobs: readonly SavedJob[] = []
  let origin: Origin | null = null
  let last: { readonly id: string; readonly cut: Cut } | null = null
  try {
    for (const file of readAhead(files)) {
      for await (const part of readBackup(file.read(), file.name, file.reading)) {
        totals.bytes += part.bytes
        onRead?.(part.bytes)
        if (part.type === 'cut') totals.records += part.unreadRecords ?? 0
        if (part.type === 'cut' && part.unreadRecords)
          hasUnreadKeys ||= part.cut.holdings?.hasKeys ?? part.cut.puts !== 0
        if (part.type === 'cut' && part.unreadRecords) keyRecords = null
        if (part.type === 'header') {
          origin = originOf(file, part.header, last?.id ?? null)
          index.ids.push(part.header.id)
          jobs = part.header.jobs ?? []
        } else if (part.type === 'cut') {
          last = { id: part.checksum, cut: asNamed(file, part.cut) }
          if (hasKeys(taker.inventory)) filledAt = part.cut.at
        } else {
          for (const record of part.records) {
            totals.records += 1
            if (keyRecords !== null && isKeyRecord(record)) keyRecords += 1
            addToInventory(taker, record)
            if (isKeyRecord(record) && isRow(record.key)) shardsWithRows.add(record.shard)
            if (record.type === 'tokens') tokens = mergeTokens(tokens, record.tokens)
            if (record.type !== 'rescan') continue
            index.rescans.set(record.shard, totals.records)
            shardsWithRows.delete(record.shard)
          }
        }
      }
    }
  } catch (error) {
    if (!(error instanceof BackupError) || last === null) throw error
    const hint = `the chain is intact up to --at ${isoOf(last.cut.at)}`
    throw new BackupError(error.code, `${error.message}; ${hint}`)
  }
  if (origin === null || last === null) throw new BackupError('no-backup', 'there is no file')
  const writes: Snapshot['writes'] = onAgain => writesIn(files, index, onAgain)
  const laterTokens = () => Promise.resolve(NO_TOKENS)
  const { inventory, needsVersion7 } = taker
  const isEmpty = !hasKeys(inventory) && !hasUnreadKeys
  const contents = {
    keyRecords,
    inventory,
    isEmpty,
    hasKeyspaces: shardsWithRows.size > 0,
    needsVersion7,
    tokens,
  }
  return {
    snapshot: {
      ...last,
      ...totals,
      ...contents,
      origin,
      jobs,
      lastAt: last.cut.at,
      laterTokens,
      writes,
    },
    filledAt,
  }
}

function originOf({ name }: BackupFile, header: Header, previous: string | null): Origin {
  const {
    id: _id,
    previous: follows,
    keepMs: _ms,
    recipients: _keys,
    jobs: _jobs,
    epoch: _epoch,
    ...origin
  } = header
  if (follows === previous) return origin
  const cause =
    previous === null
      ? `${name} holds only changes: it needs its folder, with the full backup 00000000-….backup`
      : `the file before ${name} is missing, or belongs to another chain`
  throw new BackupError('backup-incomplete', cause)
}

function asNamed({ name, at }: BackupFile, cut: Cut): Cut {
  if (at === undefined || at === cut.at) return cut
  throw new BackupError('backup-damaged', `${name} was renamed: its cut is at ${isoOf(cut.at)}`)
}

async function* writesIn(
  files: readonly BackupFile[],
  { ids, rescans }: Index,
  onRead?: OnRead,
): AsyncGenerator<readonly KeyRecord[]> {
  let number = 0
  for (const file of readAhead(files.map((one, position) => ({ ...one, id: ids[position] })))) {
    for await (const part of readBackup(file.read(), file.name, {
      ...file.reading,
      acceptsSummary: false,
    })) {
      onRead?.(part.bytes)
      if (part.type === 'header' && part.header.id !== file.id) {
        throw new BackupError('backup-damaged', `${file.name} was replaced while it was read`)
      }
      if (part.type !== 'records') continue
      const writes: KeyRecord[] = []
      for (const record of part.records) {
        number += 1
        if (!isKeyRecord(record)) continue
        if (number < (rescans.get(record.shard) ?? 0)) continue
        writes.push(record)
      }
      yield writes
    }
  }
}

function tooEarly(at: number, earliest: number): BackupError {
  const message = `there is no backup as of ${isoOf(at)}: the earliest is of ${isoOf(earliest)}`
  return new BackupError('no-backup', message)
}

export function isoOf(ms: number): string {
  return new Date(ms).toISOString()
}
