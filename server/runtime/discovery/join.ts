// A node that is started with `--join URL` is told there where its group and the shardmasters are. It keeps that
// beside its data: the next start may find that node gone. When it votes, it tells the shardmasters where it is
// itself (tell-address.ts): so a machine takes another one's place.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isRecord } from '../../base/json.ts'
import { decodeMembers } from '../../client/config-decode.ts'
import { Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { parseBaseUrl } from '../../shardmaster/base-url.ts'
import type { Config } from '../../shardmaster/config.ts'
import { advertised, type JoinOptions } from '../options.ts'
import { idsIn } from './addresses.ts'
import { askMembers } from './ask-members.ts'

type Groups = Config['groups']

/** Beside the folders of a data directory. */
const FILE = 'members.json'
const FORMAT = 1
const PAUSE_MS = 500
/** Others may be starting, too. */
const PATIENCE_MS = 60_000

export type Found = {
  /** In the place of flags that would have said it. */
  readonly flags: readonly string[]
  /** As others know them. */
  readonly groups: Groups
  /** Where they know this replica, if that is not its own address. */
  readonly formerUrl: string | null
}

/** Asks until somebody knows. Throws Refusal. */
export async function findGroup(gid: number, options: JoinOptions, log: Log): Promise<Found> {
  const { data } = options
  const url = advertised(options)
  const kept = data === undefined ? null : readKept(data)
  const known = Object.values(kept ?? {}).flat()
  const urls = [...new Set([...options.join, ...known])]
  /** URL → why it is of no help. */
  const reasons = new Map<string, string>()
  const ask = async () => (await askMembers(urls, options, reasons))?.groups ?? null
  const patienceMs = kept === null ? PATIENCE_MS : 0
  const placeIn = (groups: Groups) => placeOf(groups[String(gid)], url, options.replica)
  const wait = { ask, patienceMs, isEnough: (groups: Groups) => placeIn(groups) !== null }
  const found =
    (await untilKnown(wait, isKnown => {
      const how = `shardctl members add ${gid} ${url}`
      if (isKnown) log('info', 'waiting to be added to the group', { how })
      else log('info', 'waiting for a node that knows the group', { urls: urls.join(' ') })
    })) ?? kept
  if (found === null) {
    const why = [...reasons].map(([url, reason]) => `${url} ${reason}`).join('; ')
    throw new Refusal(`--join: no node knows its group: ${why}`)
  }
  const servers = found[String(gid)]
  if (servers === undefined) {
    throw new Refusal(`--join: there is no group ${gid} yet: start its first replicas with --peers`)
  }
  const replica = placeIn(found)
  if (replica === null) {
    const who = options.replica === undefined ? `at ${url}` : String(options.replica)
    throw new Refusal(
      `--join: group ${gid} has no replica ${who}: shardctl members add ${gid} ${url}`,
    )
  }
  const listed = placeOf(servers, url)
  if (kept === null && listed !== null && listed !== replica) {
    throw new Refusal(
      `--replica ${replica}: ${url} is replica ${gid}/${listed}: leave the flag out`,
    )
  }
  const flags = ['--replica', String(replica), '--peers', withIds(servers.with(replica, url))]
  return {
    flags: gid === 0 ? flags : [...flags, '--shardmasters', withIds(found['0'] ?? [])],
    groups: found,
    formerUrl: listed === replica ? null : (servers[replica] ?? null),
  }
}

/** As flags have it. By their order alone, those behind one that was removed would be taken for others. */
function withIds(urls: readonly string[]): string {
  return idsIn(urls)
    .map(id => `${id}=${urls[id]}`)
    .join(',')
}

function isSamePlace(one: string, other: string): boolean {
  return one !== '' && parseBaseUrl(one)?.identity === parseBaseUrl(other)?.identity
}

/** The id of the one at this address, or the one given; null: the group has no such replica. */
function placeOf(servers: readonly string[] = [], url: string, given?: number): number | null {
  const replica = given ?? servers.findIndex(other => isSamePlace(other, url))
  return servers[replica] ? replica : null
}

/** For the next start. */
export function keepMembers(data: string | undefined, groups: Groups): void {
  if (data === undefined) return
  const file = join(data, FILE)
  const text = `${JSON.stringify({ format: FORMAT, groups }, null, 2)}\n`
  writeFileSync(`${file}.new`, text, { mode: 0o600 })
  renameSync(`${file}.new`, file)
}

/** Null: there is none, or none that is understood. Nothing depends on it where others answer. */
function readKept(data: string): Groups | null {
  try {
    const value: unknown = JSON.parse(readFileSync(join(data, FILE), 'utf8'))
    return isRecord(value) && value.format === FORMAT ? decodeMembers(value) : null
  } catch {
    return null
  }
}

type Wait = {
  readonly ask: () => Promise<Groups | null>
  /** One round is enough where something is known. */
  readonly patienceMs: number
  readonly isEnough: (groups: Groups) => boolean
}

/** `onWait`: told once for each thing that is waited for. */
async function untilKnown(
  { ask, patienceMs, isEnough }: Wait,
  onWait: (isKnown: boolean) => void,
): Promise<Groups | null> {
  const giveUpAt = performance.now() + patienceMs
  const told = new Set<boolean>()
  for (;;) {
    const groups = await ask()
    if ((groups !== null && isEnough(groups)) || performance.now() >= giveUpAt) return groups
    const isKnown = groups !== null
    if (!told.has(isKnown)) onWait(isKnown)
    told.add(isKnown)
    await sleep(PAUSE_MS)
  }
}
