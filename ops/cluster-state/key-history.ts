// Fetches the history of a key from a node, and words it for shardctl and the dashboard.

import type { ByteString } from '../../server/base/bytes.ts'
import {
  type CallError,
  callJson,
  type NodeCall,
} from '../../server/client/connection/call-node.ts'
import {
  type HistoryGap,
  type HistoryWrite,
  type KeyHistory,
  keyHistory,
} from '../../server/telemetry/history/history-model.ts'
import { durationText, plural, timeText } from './format.ts'

export type HistoryPage = KeyHistory & { readonly isNewest: boolean }
type Failure = Pick<CallError, 'code' | 'detail' | 'status'>
export type HistoryResult = HistoryPage | { readonly problem: Failure }

type Query = {
  /** Text, but a ByteString in a keyspace. */
  readonly key: string
  /** The keyspace's id. */
  readonly keyspace?: string | null
  readonly before: string | null
  readonly limit?: string
}

/** Every node queries the same archive, so after this many such failures the rest are not tried. */
const UNAVAILABLE_MAX = 2

/** Tries the nodes in order, for `call.timeoutMs` each. */
export async function readKeyHistory(
  urls: readonly string[],
  query: Query,
  call: Omit<NodeCall, 'path'>,
): Promise<HistoryResult> {
  const encoded = (name: string, value: string): string =>
    name === 'key' && query.keyspace ? percentEncoded(value) : encodeURIComponent(value)
  const parameters = Object.entries(query).flatMap(([name, value]) =>
    value === null ? [] : `${name}=${encoded(name, value)}`,
  )
  const path = `/v1/history?${parameters.join('&')}`
  let problem: Failure = { code: 'timeout', status: null, detail: 'no node responded in time' }
  let unavailable = 0
  for (const url of urls) {
    const { value, error } = await callJson(url, { ...call, path }, keyHistory)
    if (error === null)
      return { ...value, entries: joinRecoveries(value.entries), isNewest: query.before === null }
    const { code, status, detail } = error
    if (status === null) continue
    problem = { code, status, detail }
    if (code === 'not-ready') unavailable += 1
    if (status < 500 || unavailable === UNAVAILABLE_MAX) break
  }
  return { problem }
}

export function percentEncoded(bytes: ByteString): string {
  return bytes.replace(/[^\w./-]/g, byte => `%${Buffer.from(byte, 'latin1').toString('hex')}`)
}

/**
 * A restore raises the versions at its start and at its end, and so leaves two gaps around its own
 * writes. They become one, which spans both.
 */
export function joinRecoveries(entries: KeyHistory['entries']): KeyHistory['entries'] {
  const joined: KeyHistory['entries'] = []
  let open: HistoryGap | null = null
  for (const entry of entries) {
    if (entry.type === 'write' || entry.reason !== 'recovery') {
      if (entry.type === 'gap' || !entry.op.startsWith('restore')) open = null
      joined.push(entry)
    } else if (open === null) {
      open = { ...entry }
      joined.push(open)
    } else open.fromMs = entry.fromMs
  }
  return joined
}

const VERBS: Readonly<Record<string, string>> = {
  delete: 'Deleted',
  expire: 'Expired',
  import: 'Imported from etcd',
  restore: 'Restored from a backup',
  'restore-delete': 'Deleted in a restore',
}

const LOG_TIME = "log time, which is off if a recent leader's clock was"

/** Only the leader that received a write knows its token, and can correct its time. */
function isLogTime(entry: HistoryWrite | HistoryGap): boolean {
  return entry.type === 'write' && entry.token === null
}

/** The latest change in one sentence, with a warning if a gap may hide a later one. */
export function summaryText({ entries, next }: KeyHistory): string {
  const at = entries.findIndex(entry => entry.type === 'write' && entry.op !== 'touch')
  const write = entries[at]
  if (write?.type !== 'write') {
    if (next !== null) return 'No change of this key is among the newest records.'
    if (entries.length === 0) return 'This key has never been written.'
    return 'No change of this key is on record, but the history has gaps.'
  }
  const by = write.op === 'expire' ? '' : ` by ${write.token ?? 'an unknown token'}`
  const doubt = isLogTime(write) ? ` That is ${LOG_TIME}.` : ''
  const text = `${VERBS[write.op] ?? 'Last written'}${by} at ${secondText(write.atMs)} UTC.${doubt}`
  const hasGap = entries.slice(0, at).some(({ type }) => type === 'gap')
  return hasGap ? `${text} A gap in the history may hide a later change.` : text
}

export function operationText({ op, count, isTransaction }: HistoryWrite): string {
  if (count > 1) return `${op}, ${count} times`
  return isTransaction ? `${op} in a transaction` : op
}

/** The brackets cannot be part of a token's name. */
export function tokenText({ op, token }: HistoryWrite): string {
  return token ?? (op === 'expire' ? '(TTL)' : '(unknown)')
}

export function gapText({ reason, writes, fromMs, toMs }: HistoryGap): string {
  const ends = [fromMs && `after ${secondText(fromMs)}`, toMs && `before ${secondText(toMs)}`]
  const when = ` ${ends.filter(Boolean).join(' and ')}`.trimEnd()
  const lacking = `${plural(writes ?? 0, 'write')} to this key's shard${when}`
  switch (reason) {
    case 'unconfirmed':
      return `The key's group does not respond, so writes${when} may be missing.`
    case 'pending':
      return `The archive has no record of the latest ${lacking}.`
    case 'missing':
      return `The archive has no record of ${lacking}.`
    case 'secret':
      return `${lacking} cannot be searched: the peer token has changed since.`
    case 'recovery':
      return `A forced recovery or a restore${when} may have undone or hidden earlier writes.`
    case 'earlier':
      return `The archive does not reach back to ${lacking}.`
  }
}

export function reachText({ retention, entries }: KeyHistory): string {
  const doubt = entries.some(isLogTime) ? `; rows without a token have ${LOG_TIME}` : ''
  const limit = `kept for up to ${durationText(retention.ageMsMax * 1000)}${doubt}`
  if (retention.oldestMs === null) return limit
  // Retention counts from when an archive stored a write, which is later, above all in a copy.
  const oldestMs = Math.min(
    retention.oldestMs,
    ...entries.flatMap(one => (one.type === 'write' ? one.atMs : [])),
  )
  return `reaches back to ${secondText(oldestMs)} UTC, ${limit}`
}

export function millisecondText(ms: number): string {
  return timeText(ms * 1000).slice(0, 23)
}

function secondText(ms: number): string {
  return timeText(ms * 1000).slice(0, 19)
}
