// Tracks the shardmasters' current addresses for the archive, the dashboard and agents, which may
// be given only replaced shardmasters. Queries the known nodes and caches the result in
// `addresses.json`.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { jsonOf } from '../../../server/base/json.ts'
import { anyList, anyText } from '../../../server/base/lenient-schema.ts'
import { object, type ValueOf } from '../../../server/base/schema.ts'
import { callJson, type NodeCall } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { every } from '../../../server/process/aligned-timer.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { memberFields } from '../../../server/runtime/discovery/addresses.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'
import { replaceInBackground } from '../../../server/storage/atomic-file.ts'

export type AddressBookOptions = {
  readonly folder: string
  /** Base URLs from the flags. */
  readonly shardmasters: readonly string[]
  readonly nodes: readonly string[]
  /** Returns the token for the queries, or null if there is none at present. */
  readonly credential: () => string | null
  readonly log: Log
}

const FILE = 'addresses.json'
const REFRESH_MS = 2_000
/** Refreshes to skip after one that found no newer configuration. */
const QUIET_REFRESHES = 5
const OTHER_NODES_QUERIED = 6
/**
 * Refreshes from one search for a witness to the next, while a shardmaster responds. A search costs
 * each node a TLS handshake, and busy nodes lag too much to be witnesses.
 */
const REFRESHES_PER_SEARCH = QUIET_REFRESHES + 1
/** A witness may be as stale as removed shardmasters are, so it is replaced after a minute. */
const WITNESS_QUERIES_MAX = 5

const MEMBERS = object(memberFields)
const SAVED = object({ flags: anyList(anyText), members: MEMBERS })
type Members = ValueOf<typeof MEMBERS>

export class AddressBook {
  private readonly options: AddressBookOptions
  private readonly stopRefreshes: () => void
  private members: Members | null
  private saving: Promise<void> | null = null
  /** How many more refreshes to skip. */
  private skips = 0
  private refreshesUntilSearch = 0
  private nextNodeIndex = 0
  /** The only other node that is queried, for as long as it and all shardmasters agree. */
  private witness: string | null = null
  private witnessQueries = 0
  /** To the nodes other than shardmasters. Only the witness's connection stays open. */
  private readonly connections = new Connections({ perNode: 1 })

  constructor(options: AddressBookOptions) {
    this.options = options
    this.members = this.load()
    this.stopRefreshes = every(REFRESH_MS, () => void this.refresh())
    void this.refresh()
  }

  shardmasters(): readonly string[] {
    return this.members?.moved['0']?.filter(Boolean) ?? this.options.shardmasters
  }

  /** Base URLs by group id, with the shardmasters as 0. Empty until a node has responded. */
  groups(): Readonly<Record<string, readonly string[]>> {
    return this.members?.groups ?? {}
  }

  /** Resolves once no write is in flight. */
  async stop(): Promise<void> {
    this.stopRefreshes()
    void this.connections.close()
    await this.saving
  }

  private async refresh(): Promise<void> {
    const token = this.options.credential()
    this.refreshesUntilSearch -= 1
    if (token === null || this.skips-- > 0) return
    const isSearchDelayed = this.witness === null && this.refreshesUntilSearch > 0
    const all = this.shardmasters().filter(Boolean)
    // While all agree, the shardmasters take turns.
    const turn = this.witnessQueries % all.length
    const masters = this.witness === null ? all : all.slice(turn, turn + 1)
    const others = isSearchDelayed ? [] : this.otherNodes()
    const results = await Promise.all([
      ...others.map(url => this.fetchMembers(url, { token, connections: this.connections })),
      ...masters.map(url => this.fetchMembers(url, { token })),
    ])
    const [newest] = results.flat().sort((one, other) => other.config - one.config)
    const isCurrent = results.map(found => found.some(({ config }) => config === newest?.config))
    const doMastersAgree = isCurrent.slice(others.length).every(Boolean)
    const hadWitness = this.witness !== null
    if (!isSearchDelayed)
      this.witness = others.find((_, index) => doMastersAgree && isCurrent[index]) ?? null
    for (const url of others) if (url !== this.witness) this.connections.closeIdle(url)
    if (results.slice(others.length).flat().length === 0) this.refreshesUntilSearch = 0
    if (newest === undefined) return
    if (newest.config > (this.members?.config ?? -2)) this.adopt(newest)
    else if (!isSearchDelayed && (!hadWitness || this.witness !== null))
      this.skips = QUIET_REFRESHES
  }

  /**
   * Returns the witness, or else a few nodes taken in rotation. A removed shardmaster may still
   * respond with stale addresses, so the shardmasters alone are not enough.
   */
  private otherNodes(): readonly string[] {
    const { witness } = this
    if (witness !== null && ++this.witnessQueries % WITNESS_QUERIES_MAX !== 0) return [witness]
    if (witness !== null) this.connections.closeIdle(witness)
    else this.refreshesUntilSearch = REFRESHES_PER_SEARCH
    const known = new Set([...this.options.nodes, ...Object.values(this.groups()).flat()])
    const all = [...known].filter(url => url !== '' && !this.shardmasters().includes(url))
    const length = Math.min(all.length, witness === null ? OTHER_NODES_QUERIED : 1)
    return Array.from({ length }, () => all[this.nextNodeIndex++ % all.length] ?? '')
  }

  private async fetchMembers(
    url: string,
    call: Pick<NodeCall, 'token' | 'connections'>,
  ): Promise<Members[]> {
    const request = { ...call, path: '/v1/members', timeoutMs: REFRESH_MS }
    const { value: found } = await callJson(url, request, json => fromJson(MEMBERS, json))
    return found && found.cluster === (this.members ?? found).cluster ? [found] : []
  }

  /**
   * Reads the cache file, unless the shardmasters in the flags have changed since it was written.
   */
  private load(): Members | null {
    const { folder, shardmasters } = this.options
    try {
      const { flags, members } = fromJson(SAVED, jsonOf(readFileSync(join(folder, FILE))))
      return flags.join() === shardmasters.join() ? members : null
    } catch {
      return null // the file is only a cache, so start without it
    }
  }

  /** Uses the addresses at once, and saves the latest ones in the background. */
  private adopt(members: Members): void {
    this.members = members
    this.saving ??= this.save(members).then(() => {
      this.saving = null
      if (this.members !== null && this.members !== members) this.adopt(this.members)
    })
  }

  private async save(members: Members): Promise<void> {
    const { folder, shardmasters: flags, log } = this.options
    const text = `${JSON.stringify({ flags, members })}\n`
    const check = (): void => {
      if (this.connections.isClosed) throw new Error('the address book has stopped')
    }
    try {
      await replaceInBackground({ [join(folder, FILE)]: text }, { check })
    } catch (error) {
      if (this.connections.isClosed) return
      log('warn', "failed to save the nodes' addresses", { error: describe(error) })
    }
  }
}
