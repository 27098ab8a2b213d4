// Creates, lists and deletes keyspaces. The catalog is the keyspace with id 0: its keys are the
// names, and a value is the id in decimal, followed by ` deleted` once the keyspace is gone. A name
// keeps its id for ever, so that its revision never goes back. Every procedure is safe to repeat.

import { CATALOG_ID, DEFAULT_KEYSPACE, KEYSPACE_ID_MAX } from '../../base/keyspace-rows.ts'
import { KEYSPACES_MAX } from '../../base/limits.ts'
import { TRAFFIC_LIMITS } from '../../base/tenant-limits.ts'
import { KEYSPACE_NAME, type ListedToken, type NamedKeyspace } from '../../base/tokens.ts'
import {
  type Call,
  type Cursor,
  type Put,
  scanOf,
  spanOfKey,
  txnOf,
} from '../../shardkv/keyspaces/calls.ts'
import { LEAST_LIMITS, type RaisedLimits } from '../../shardkv/keyspaces/limits.ts'
import type { ResultOf, Status } from '../../shardkv/keyspaces/results.ts'
import { hasCode, ShardglassError } from '../problem.ts'
import type { ShardmasterClient } from '../shardmaster/client.ts'
import { type Environment, type FinalResult, KeyspaceClient } from './keyspace-client.ts'
import type { Link } from './link.ts'

export type CatalogOptions = {
  readonly link: Link
  readonly shardmasters: Pick<ShardmasterClient, 'query' | 'tokens'>
  readonly environment: Environment
  /** For each call. */
  readonly timeoutMs: number
}

/** Null leaves a setting as it is. A retention of 0 keeps the history until a client compacts it. */
export type Settings = RaisedLimits & {
  readonly quota: number | null
  readonly retentionMs: number | null
}

/** `status` is null if the keyspace cannot be read, and `problem` then says why. */
export type ListedKeyspace = NamedKeyspace & {
  readonly shard: number
  readonly gid: number
  readonly status: Status | null
  readonly problem: string | null
}

/** `problem` says why the catalog cannot be read. The names then come from the tokens. */
export type Listing = {
  readonly keyspaces: readonly ListedKeyspace[]
  readonly problem: string | null
}

/** The names of the revoked tokens, and the processes that may still accept them. */
export type Revocations = {
  readonly revoked: readonly string[]
  readonly unconfirmed: readonly string[]
}

type Entry = NamedKeyspace & { readonly isDeleted: boolean }
/** The entries begin with `default`, which is never stored. */
type Contents = { readonly revision: number; readonly entries: readonly Entry[] }

/** Every change of the catalog writes this key, so one comparison shows that there was none. */
const GUARD = '~'
const DELETED = ' deleted'
/** Attempts of a change that others overtake. One of the competitors wins each round. */
const ATTEMPTS_MAX = 100
/** A listing waits this long for a group, and then skips the group's other keyspaces. */
const LIST_MS = 3_000
const LIST_CALLS_PER_GROUP = 8
const DEFAULT_ENTRY: Entry = { ...DEFAULT_KEYSPACE, isDeleted: false }

export class Catalog {
  private readonly options: CatalogOptions

  constructor(options: CatalogOptions) {
    this.options = options
  }

  /** Leaves an existing keyspace as it is, and rejects with `conflict` if its settings differ. */
  async create(
    name: string,
    settings: Settings,
  ): Promise<{ keyspace: ListedKeyspace; isNew: boolean }> {
    checkName(name)
    // The catalog is asked before the name is recorded, so that a refusal leaves nothing behind.
    await this.checkVersion(CATALOG_ID, settings)
    const { id } = await this.record(name)
    const status = await this.statusOf(id)
    const isNew = status === null
    if (isNew)
      expected(
        'done',
        await this.call({ id, name }, { type: 'configure', creates: true, name, ...settings }),
      )
    else checkSettings(name, status, settings)
    // A concurrent delete may have dropped the keyspace just before, and must not hide the new one.
    if (isNew && id !== DEFAULT_KEYSPACE.id) await this.write({ name, id, isDeleted: false }, null)
    return { keyspace: await this.describe({ name, id }), isNew }
  }

  /** Rejects with `not-found` unless the keyspace exists. */
  async find(name: string): Promise<NamedKeyspace> {
    const { id } = await this.resolve(name)
    if ((await this.statusOf(id)) === null) throw notFound(name)
    return { name, id }
  }

  async configure(name: string, settings: Settings): Promise<ListedKeyspace> {
    const keyspace = await this.resolve(name)
    await this.checkVersion(keyspace.id, settings)
    const result = await this.call(keyspace, {
      type: 'configure',
      creates: false,
      name,
      ...settings,
    })
    if (isMissing(result)) throw notFound(name)
    expected('done', result)
    return this.describe(keyspace)
  }

  async list(): Promise<Listing> {
    const { shards } = await this.options.shardmasters.query()
    const timeoutMs = Math.min(LIST_MS, this.options.timeoutMs)
    const { entries, problem } = await this.readIfUp()
    const live = (await this.withThoseOfTokens(entries)).filter(({ isDeleted }) => !isDeleted)
    const placed = live.map(keyspace => placeOf(keyspace, shards))
    const groups = [...new Set(placed.map(({ gid }) => gid))].map(gid =>
      this.listGroup(
        placed.filter(one => one.gid === gid),
        timeoutMs,
      ),
    )
    const keyspaces = (await Promise.all(groups)).flat()
    return { keyspaces: keyspaces.sort((one, other) => (one.name < other.name ? -1 : 1)), problem }
  }

  /** Reads the catalog alone, so it includes `default` even after its deletion. */
  async names(): Promise<readonly NamedKeyspace[]> {
    const { entries } = await this.read()
    return entries.flatMap(({ name, id, isDeleted }) => (isDeleted ? [] : { name, id }))
  }

  /**
   * Finds also a keyspace whose creation or deletion was interrupted. A name keeps its id for ever,
   * so the tokens can stand in for a catalog whose group is down.
   */
  async resolve(name: string): Promise<NamedKeyspace> {
    checkName(name)
    if (name === DEFAULT_KEYSPACE.name) return DEFAULT_KEYSPACE
    const isNamed = (one: Entry): boolean => one.name === name
    const { entries, problem } = await this.readIfUp()
    let entry = entries.find(isNamed) ?? (await this.withThoseOfTokens(entries)).find(isNamed)
    if (entry === undefined && problem !== null) {
      const waited = await this.readIfUp(this.options.timeoutMs)
      const cause = `no token names ${name}, and the list of keyspaces cannot be read`
      if (waited.problem !== null) throw refusal('not-ready', 503, `${cause}: ${waited.problem}`)
      entry = waited.entries.find(isNamed)
    }
    if (entry === undefined || (entry.isDeleted && (await this.statusOf(entry.id)) === null))
      throw notFound(name)
    return { name, id: entry.id }
  }

  async tokensOf({ name, id }: NamedKeyspace): Promise<readonly ListedToken[]> {
    const reaches = (one: NamedKeyspace): boolean => one.id === id || one.name === name
    return (await this.validTokens()).filter(({ keyspaces }) => keyspaces?.some(reaches))
  }

  /** Revokes the keyspace's tokens first, since they would reach a new keyspace of that name. */
  async delete(keyspace: NamedKeyspace, onChange: () => void = () => {}): Promise<Revocations> {
    const isStored = keyspace.id !== DEFAULT_KEYSPACE.id
    // An id that only the tokens know would be lost with them.
    const since = isStored ? (await this.record(keyspace.name)).revision : 0
    const before = await this.revokeTokens(keyspace, onChange)
    const result = await this.call(keyspace, { type: 'drop' })
    if (!isMissing(result)) expected('done', result)
    onChange()
    const meanwhile = await this.revokeTokens(keyspace, onChange)
    // The entry stays as it is if the keyspace has been created again.
    if (isStored) await this.write({ ...keyspace, isDeleted: true }, { key: keyspace.name, since })
    await this.removeLimits(keyspace)
    const revoked = [...before.revoked, ...meanwhile.revoked]
    return { revoked, unconfirmed: (meanwhile.revoked.length > 0 ? meanwhile : before).unconfirmed }
  }

  /** A deleted keyspace's limits would apply to a new one of that name. */
  private async removeLimits({ name }: NamedKeyspace): Promise<void> {
    const { tokens } = this.options.shardmasters
    // Shardmasters of release 0.6.0 have no such route, and no limits.
    const all = await tokens.limits().catch(error => {
      if (hasCode(error, 'not-found')) return []
      throw error
    })
    if (!all.some(one => one.kind === 'keyspace' && one.name === name)) return
    const none = Object.fromEntries(TRAFFIC_LIMITS.map(limit => [limit, 0]))
    await tokens.limit({ kind: 'keyspace', name, ...none })
  }

  private async revokeTokens(keyspace: NamedKeyspace, onChange: () => void): Promise<Revocations> {
    const revoked = (await this.tokensOf(keyspace)).map(({ name }) => name)
    let unconfirmed: readonly string[] = []
    for (const name of revoked) {
      // A process that confirms one change has all before it.
      unconfirmed = (await this.options.shardmasters.tokens.revoke(name)).unconfirmed
      onChange()
    }
    return { revoked, unconfirmed }
  }

  /** Rejects with `conflict` if the group of this keyspace does not know all the settings yet. */
  private async checkVersion(id: number, { txnOps, requestBytes }: Settings): Promise<void> {
    if (txnOps === undefined && requestBytes === undefined) return
    const status = await this.statusOf(id)
    if (status === null || status.limits !== undefined) return
    const cause = 'the limits of a keyspace can be set only from cluster version 7 on'
    throw refusal('conflict', 409, `${cause}: see shardctl upgrade`)
  }

  /** Makes the name a live entry. Resolves to its id, and a revision at which it was live. */
  private async record(name: string): Promise<{ id: number; revision: number }> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { revision, entries } = await this.read()
      const own = entries.find(one => one.name === name)
      if (own?.isDeleted === false) return { id: own.id, revision }
      const known = await this.withThoseOfTokens(entries)
      const others = known.filter(one => !one.isDeleted && one.name !== name)
      if (others.length >= KEYSPACES_MAX)
        throw refusal(
          'conflict',
          409,
          `the cluster has ${KEYSPACES_MAX} keyspaces, which is the limit: delete one first`,
        )
      const id = known.find(one => one.name === name)?.id ?? (await this.newId(known))
      const written = await this.write(
        { name, id, isDeleted: false },
        { key: GUARD, since: revision },
      )
      if (written !== null) return { id, revision: written }
    }
    throw refusal('overloaded', 503, 'too many keyspaces are being created at once: try again')
  }

  private async newId(known: readonly Entry[]): Promise<number> {
    const { shards } = await this.options.shardmasters.query()
    const shard = emptiestShard(
      shards,
      known.filter(({ isDeleted }) => !isDeleted),
    )
    const rounds = Math.floor(KEYSPACE_ID_MAX / shards.length)
    for (;;) {
      const id = (this.options.environment.randomId() % rounds) * shards.length + shard
      if (id !== CATALOG_ID && !known.some(one => one.id === id)) return id
    }
  }

  /** Adds what valid tokens list and the catalog lacks, as after the loss of its shard. */
  private async withThoseOfTokens(entries: readonly Entry[]): Promise<readonly Entry[]> {
    const byName = new Map(entries.map(entry => [entry.name, entry]))
    const ids = new Set(entries.map(({ id }) => id))
    for (const { name, id } of (await this.validTokens()).flatMap(one => one.keyspaces ?? [])) {
      if (byName.has(name) || ids.has(id)) continue
      byName.set(name, { name, id, isDeleted: false })
      ids.add(id)
    }
    return [...byName.values()]
  }

  private async validTokens(): Promise<readonly ListedToken[]> {
    return (await this.options.shardmasters.tokens.list()).filter(({ state }) => state === 'valid')
  }

  /** With a `problem`, the only entry is `default`. */
  private async readIfUp(
    timeoutMs = Math.min(LIST_MS, this.options.timeoutMs),
  ): Promise<{ readonly entries: readonly Entry[]; readonly problem: string | null }> {
    try {
      return { entries: (await this.read(timeoutMs)).entries, problem: null }
    } catch (error) {
      if (!isUnavailable(error)) throw error
      return { entries: [DEFAULT_ENTRY], problem: error.detail }
    }
  }

  private async read(timeoutMs?: number): Promise<Contents> {
    const entries = [DEFAULT_ENTRY]
    let revision = 0
    let cursor: Cursor | null = null
    do {
      const scan: Call = txnOf({ ...scanOf({ from: '\0', to: GUARD }), revision, cursor })
      const { outcome }: ResultOf<'done'> = expected(
        'done',
        await this.call({ id: CATALOG_ID }, scan, timeoutMs),
      )
      const first = outcome?.type === 'txn' ? outcome.outcomes[0] : undefined
      if (first?.type !== 'op' || first.page === null)
        throw new Error('the catalog returned no page')
      for (const { key, value } of first.page.entries) {
        const text = Buffer.from(value).toString()
        entries.push({
          name: key,
          id: Number.parseInt(text, 10),
          isDeleted: text.endsWith(DELETED),
        })
      }
      revision = first.page.revision
      cursor = first.page.next
    } while (cursor !== null)
    return { revision, entries }
  }

  /** Resolves to the new revision; to null if `unchanged.key` was written after that revision. */
  private async write(
    { name, id, isDeleted }: Entry,
    unchanged: { readonly key: string; readonly since: number } | null,
  ): Promise<number | null> {
    const compares = (unchanged === null ? [] : [unchanged]).map(({ key, since }) => {
      const operand = { number: BigInt(since + 1), value: new Uint8Array() }
      return { ...spanOfKey(key), target: 'mod', relation: 'less', ...operand } as const
    })
    const puts = txnOf(putOf(name, `${id}${isDeleted ? DELETED : ''}`), putOf(GUARD, ''))
    const { outcome, revision } = expected(
      'done',
      await this.call({ id: CATALOG_ID }, { ...puts, compares }),
    )
    return outcome?.type === 'txn' && outcome.isMet ? revision : null
  }

  private async listGroup(
    all: readonly ListedKeyspace[],
    timeoutMs: number,
  ): Promise<readonly ListedKeyspace[]> {
    let silence: string | null = null
    const listOne = async (one: ListedKeyspace): Promise<readonly ListedKeyspace[]> => {
      if (silence !== null) return [{ ...one, problem: silence }]
      try {
        const status = await this.statusOf(one.id, timeoutMs)
        if (status !== null) return [{ ...one, status }]
        const problem =
          'it has no data: run shardctl restore --keyspace, or keyspace create or delete'
        return one.id === DEFAULT_KEYSPACE.id ? [] : [{ ...one, problem }]
      } catch (error) {
        if (!isUnavailable(error)) throw error
        if (error.code !== 'shard-lost') silence = error.detail
        return [{ ...one, problem: error.detail }]
      }
    }
    const listed: ListedKeyspace[] = []
    for (let at = 0; at < all.length; at += LIST_CALLS_PER_GROUP)
      listed.push(
        ...(await Promise.all(all.slice(at, at + LIST_CALLS_PER_GROUP).map(listOne))).flat(),
      )
    return listed
  }

  async describe(keyspace: NamedKeyspace): Promise<ListedKeyspace> {
    const { shards } = await this.options.shardmasters.query()
    return { ...placeOf(keyspace, shards), status: await this.statusOf(keyspace.id) }
  }

  /** Null if the keyspace does not exist. */
  private async statusOf(id: number, timeoutMs?: number): Promise<Status | null> {
    const result = await this.call({ id }, { type: 'status' }, timeoutMs)
    return isMissing(result) ? null : expected('status', result)
  }

  private async call(
    keyspace: { readonly id: number; readonly name?: string },
    call: Call,
    timeoutMs = this.options.timeoutMs,
  ): Promise<FinalResult> {
    const { link, environment } = this.options
    const client = new KeyspaceClient({ ...keyspace, caller: null, link, environment })
    return client.call(call, { deadlineAt: environment.nowMs() + timeoutMs })
  }
}

/** A shard with the fewest keyspaces, of the group with the fewest. `owners` has each shard's gid. */
export function emptiestShard(
  owners: readonly number[],
  keyspaces: readonly { readonly id: number }[],
): number {
  const used = [CATALOG_ID, ...keyspaces.map(({ id }) => id)].map(id => id % owners.length)
  const loads = owners.map((gid, shard) => ({
    shard,
    own: used.filter(one => one === shard).length,
    ofGroup: used.filter(one => owners[one] === gid).length,
  }))
  return (
    loads.sort((one, other) => one.own - other.own || one.ofGroup - other.ofGroup)[0]?.shard ?? 0
  )
}

function placeOf({ name, id }: NamedKeyspace, owners: readonly number[]): ListedKeyspace {
  const shard = id % owners.length
  return { name, id, shard, gid: owners[shard] ?? 0, status: null, problem: null }
}

function putOf(key: string, text: string): Put {
  return { type: 'put', key, value: Buffer.from(text), lease: 0n, wantsPrevious: false }
}

function checkName(name: string): void {
  if (KEYSPACE_NAME.test(name)) return
  const rule = '1 to 63 characters of a-z 0-9 -, with no - at either end'
  throw new RangeError(`a keyspace's name must be ${rule}, not "${name}"`)
}

function checkSettings(name: string, status: Status, settings: Settings): void {
  const { limits = LEAST_LIMITS } = status
  const {
    quota,
    retentionMs,
    txnOps = limits.txnOps,
    requestBytes = limits.requestBytes,
  } = settings
  const setRetentionMs = status.historyBytesMax === undefined ? status.retentionMs : null
  const differing = [
    ...(quota === null || quota === status.quota ? [] : ['quota']),
    ...(retentionMs === null || retentionMs === setRetentionMs ? [] : ['retention']),
    ...(txnOps === limits.txnOps ? [] : ['limit on operations']),
    ...(requestBytes === limits.requestBytes ? [] : ['limit on requests']),
  ].join(' and ')
  if (differing === '') return
  const advice = `to change that, use shardctl keyspace set ${name}`
  throw refusal('conflict', 409, `${name} exists already, with another ${differing}: ${advice}`)
}

function isMissing(result: FinalResult): boolean {
  return result.type === 'failed' && result.failure === 'missing'
}

/** Whether the error concerns one shard or group, and not the caller. */
function isUnavailable(error: unknown): error is ShardglassError {
  if (!(error instanceof ShardglassError)) return false
  return error.code === 'shard-lost' || ![400, 401, 403, 409].includes(error.status ?? 0)
}

function expected<Type extends FinalResult['type']>(
  type: Type,
  result: FinalResult,
): ResultOf<Type> {
  if (result.type === type) return result as ResultOf<Type>
  throw new Error(
    `a call on a keyspace failed: ${result.type === 'failed' ? result.failure : result.type}`,
  )
}

function notFound(name: string): ShardglassError {
  return refusal('not-found', 404, `there is no keyspace named ${name}: see shardctl keyspace list`)
}

function refusal(code: string, status: number, detail: string): ShardglassError {
  return new ShardglassError({ code, status, detail, outcome: 'not_applied' })
}
