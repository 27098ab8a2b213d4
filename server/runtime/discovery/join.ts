// `--join URL`: at startup, a node fetches the addresses of its group and of the shardmasters from
// that URL. It saves them in its data directory, because the URL may be dead at the next start.
// Once the node votes, it registers its own address (register-address.ts), which lets one machine
// replace another.
//
// The flags stay, but the order to replace a replica acts once. If the saved addresses show that the
// seat has changed hands since this directory last ran, the node does not claim the seat again.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isRecord } from '../../base/json.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import { decodeMembers } from '../../client/shardmaster/config-decode.ts'
import { Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { poll } from '../../process/poll.ts'
import { transient } from '../../process/transient.ts'
import { parseBaseUrl } from '../../shardmaster/config/base-url.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { replaceDataFile } from '../../storage/atomic-file.ts'
import { advertised, type JoinOptions } from '../options.ts'
import { idsIn } from './addresses.ts'
import { fetchMembers } from './fetch-members.ts'

type Groups = Config['groups']

/** The file in the data directory that holds the saved addresses. */
const FILE = 'members.json'
const FORMAT = 1
const PAUSE_MS = 500
/** How long a first start waits: the other nodes may be starting too. */
const TIMEOUT_MS = 60_000

export type JoinResult = {
  /** The discovered values of --replica, --peers and --shardmasters, as arguments. */
  readonly flags: readonly string[]
  /** The addresses as the cluster knows them. */
  readonly groups: Groups
  /** The address in the cluster's view that this node sets out to replace by its own, or null. */
  readonly formerUrl: string | null
  /** The address to which this directory has lost its seat, or null. */
  readonly replacedBy: string | null
}

/** Polls until a node lists this replica, or the timeout passes. Throws a Refusal. */
export async function findGroup(
  gid: number,
  options: JoinOptions,
  log: Log,
  signal?: AbortSignal,
): Promise<JoinResult> {
  const { data } = options
  const url = advertised(options)
  const saved = data === undefined ? null : readSaved(data)
  const known = Object.values(saved ?? {}).flat()
  const urls = [...new Set([...options.join, ...known])]
  /** URL → why the request to it failed. */
  const reasons = new Map<string, string>()
  const fetchGroups = async (): Promise<Groups | null> => {
    const members = await fetchMembers(urls, options, reasons)
    // A group that has left and still hands off shards is listed only under `moved`.
    const own = members?.moved[gid]
    return members && { ...(own && { [gid]: own }), ...members.groups }
  }
  const timeoutMs = saved === null ? TIMEOUT_MS : 0
  const replicaIn = (groups: Groups) => replicaIdOf(groups[String(gid)], url, options.replica)
  const wait = {
    fetchGroups,
    timeoutMs,
    signal,
    isEnough: (groups: Groups) => replicaIn(groups) !== null,
  }
  const found =
    (await untilKnown(wait, isKnown => {
      const how = `shardctl members add ${gid} ${url}`
      if (isKnown) log('info', 'waiting to be added to the group', { how })
      else log('info', 'waiting for a node that knows the group', { urls: urls.join(' ') })
    })) ?? saved
  if (found === null) {
    const why = [...reasons].map(([url, reason]) => `${url} ${reason}`).join('; ')
    throw transient(new Refusal(`--join: no node knows its group: ${why}`))
  }
  const servers = found[String(gid)]
  if (servers === undefined) {
    throw transient(
      new Refusal(`--join: there is no group ${gid} yet: start its first replicas with --peers`),
    )
  }
  const replica = replicaIn(found)
  if (replica === null) {
    const who = options.replica === undefined ? `at ${url}` : String(options.replica)
    const refusal = new Refusal(
      `--join: group ${gid} has no replica ${who}: shardctl members add ${gid} ${url}`,
    )
    // A node with saved addresses has been a member, and was removed.
    throw saved === null ? transient(refusal) : refusal
  }
  const listed = replicaIdOf(servers, url)
  if (saved === null && listed !== null && listed !== replica) {
    throw new Refusal(
      `--replica ${replica}: ${url} is replica ${gid}/${listed}: leave the flag out`,
    )
  }
  const flags = ['--replica', String(replica), '--peers', withIds(servers.with(replica, url))]
  const other = listed === replica ? null : (servers[replica] ?? null)
  const before = saved?.[String(gid)]?.[replica]
  const isReplaced = other !== null && before !== undefined && !isSameAddress(before, other)
  if (isReplaced) log('error', replacedText(other), { event: 'replicaReplaced' })
  return {
    flags: gid === 0 ? flags : [...flags, '--shardmasters', withIds(found['0'] ?? [])],
    groups: found,
    formerUrl: isReplaced ? null : other,
    replacedBy: isReplaced ? other : null,
  }
}

function replacedText(url: string): string {
  return (
    `this replica was replaced by the one at ${url}: stop this node, or start it with an empty ` +
    'data directory to replace that one'
  )
}

/** Adds the reason to the status of a replica that was replaced, and so cannot become ready. */
export function withReplacement<Status extends ReplicaStatus>(
  status: Status,
  found: JoinResult | null,
): Status {
  const url = found?.replacedBy ?? null
  if (url === null || status.isReady) return status
  return { ...status, machine: { ...status.machine, problem: replacedText(url) } }
}

/**
 * Formats a list for a flag. Without explicit ids, the replicas after a removed one would be
 * misnumbered.
 */
function withIds(urls: readonly string[]): string {
  return idsIn(urls)
    .map(id => `${id}=${urls[id]}`)
    .join(',')
}

function isSameAddress(one: string, other: string): boolean {
  return one !== '' && parseBaseUrl(one)?.identity === parseBaseUrl(other)?.identity
}

/**
 * The given id, or else the id of the replica at this URL; null if the group has no such replica.
 */
function replicaIdOf(servers: readonly string[] = [], url: string, given?: number): number | null {
  const replica = given ?? servers.findIndex(other => isSameAddress(other, url))
  return servers[replica] ? replica : null
}

/** Saves the addresses for the next start. */
export function saveMembers(data: string | undefined, groups: Groups): void {
  if (data === undefined) return
  replaceDataFile(data, FILE, `${JSON.stringify({ format: FORMAT, groups }, null, 2)}\n`)
}

/**
 * Reads the saved addresses. Returns null if the file is missing or unreadable: it is needed only
 * when no node responds.
 */
function readSaved(data: string): Groups | null {
  try {
    const value: unknown = JSON.parse(readFileSync(join(data, FILE), 'utf8'))
    return isRecord(value) && value.format === FORMAT ? decodeMembers(value) : null
  } catch {
    return null
  }
}

type Wait = {
  readonly fetchGroups: () => Promise<Groups | null>
  /** How long to keep trying. 0 means a single attempt, and is used if addresses were saved. */
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  readonly isEnough: (groups: Groups) => boolean
}

/**
 * Fetches the addresses until they satisfy `isEnough` or the timeout passes. Calls `onWait` the
 * first time that no node responds, and the first time that a response is not sufficient.
 */
function untilKnown(
  { fetchGroups, timeoutMs, signal, isEnough }: Wait,
  onWait: (isKnown: boolean) => void,
): Promise<Groups | null> {
  const reported = new Set<boolean>()
  const report = (groups: Groups | null): void => {
    const isKnown = groups !== null
    if (!reported.has(isKnown)) onWait(isKnown)
    reported.add(isKnown)
  }
  const polling = { intervalMs: PAUSE_MS, timeoutMs, signal, onWait: report }
  return poll(fetchGroups, groups => groups !== null && isEnough(groups), polling)
}
