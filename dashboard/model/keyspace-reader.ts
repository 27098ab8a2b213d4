// Reaches keyspaces with the viewer's token, and reads a page of a key's revisions with their writers.

import { readKeyHistory } from '../../ops/cluster-state/key-history.ts'
import {
  type PastChange,
  type Position,
  readPast,
  resultsIn,
} from '../../ops/cluster-state/keyspace-keys.ts'
import type { ByteString } from '../../server/base/bytes.ts'
import { timeHeaders } from '../../server/client/calls/time-headers.ts'
import { callNode } from '../../server/client/connection/call-node.ts'
import { failure } from '../../server/client/connection/connections.ts'
import type { KeyspaceClient } from '../../server/client/keyspaces/keyspace-client.ts'
import { KEYSPACE_PATH, type Link } from '../../server/client/keyspaces/link.ts'
import { errorOf, readProblem, ShardglassError } from '../../server/client/problem.ts'
import type { HistoryWrite } from '../../server/telemetry/history/history-model.ts'
import { type KeyAccess, NODE_TIMEOUT_MS, nodesFor, TIMEOUT_MS } from './key-client.ts'
import { type DiffLine, diffOf, unmarked } from './value-diff.ts'

export type Revision = PastChange & {
  /** Null if the key history has no record of it. */
  readonly write: HistoryWrite | null
  /** Whether the value before it is compacted or was not loaded, so that `diff` has the whole value. */
  readonly isOldest: boolean
  readonly diff: readonly DiffLine[] | null
}

export type KeyPast = {
  /** The newest change, which may be a deletion. */
  readonly current: PastChange | null
  readonly revisions: readonly Revision[]
  readonly next: Position | null
  /** Why no writer is known. */
  readonly problem: string | null
}

type PastQuery = {
  readonly key: ByteString
  /** Null starts at the newest change. */
  readonly start: Position | null
  /** Whether the diff of the first revision is shown to its end. */
  readonly hasWholeDiff: boolean
}

const PAGE_REVISIONS = 10

/** Sends each batch to one node, which forwards it and retries. */
export function linkOver(access: KeyAccess, traceParent: string | undefined): Link {
  const { connections, token } = access
  return async ({ id, calls, session }) => {
    const headers = {
      'content-type': 'application/octet-stream',
      ...timeHeaders(NODE_TIMEOUT_MS, NODE_TIMEOUT_MS),
      ...(session !== null && { 'idempotency-key': `${session.client}/${session.number}` }),
      ...(traceParent !== undefined && { traceparent: traceParent }),
    }
    const path = `${KEYSPACE_PATH}?id=${id}`
    const call = { path, headers, body: calls, token, connections, timeoutMs: TIMEOUT_MS }
    for (const url of nodesFor(access)) {
      const response = await callNode(url, { ...call, method: 'POST' })
      if (response.type === 'failed' && response.isDefinite) continue
      if (response.type === 'failed') throw failure(response, session !== null, url)
      const { status, body } = response
      if (status === 200) return resultsIn(body)
      throw errorOf(readProblem(status, body), status, session !== null)
    }
    const detail = 'no shardkv node is responding'
    throw new ShardglassError({ code: 'unreachable', detail, outcome: 'not_applied' })
  }
}

/** The change at this position; with null, the newest. */
export async function readChange(
  client: KeyspaceClient,
  key: ByteString,
  start: Position | null,
): Promise<PastChange | null> {
  return (await readPast(client, { key, start, take: 1, hasValues: true }))[0] ?? null
}

export async function readKeyPast(
  access: KeyAccess,
  client: KeyspaceClient,
  { key, start, hasWholeDiff }: PastQuery,
): Promise<KeyPast> {
  const changes = await readPast(client, { key, start, take: PAGE_REVISIONS + 1, hasValues: true })
  const [first = null] = changes
  const current = start === null ? first : await readChange(client, key, null)
  if (first === null) return { current, revisions: [], next: null, problem: null }
  const before = String(first.shardVersion + 1)
  const history = await readKeyHistory(
    nodesFor(access),
    { key, keyspace: String(client.id), before, limit: String(PAGE_REVISIONS) },
    { connections: access.connections, token: access.token, timeoutMs: TIMEOUT_MS },
  )
  const writes = 'problem' in history ? [] : history.entries.filter(one => one.type === 'write')
  const revisions = changes.slice(0, PAGE_REVISIONS).map((change, at) => {
    const isCreation = change.entry.version === 1 && change.load === null
    const isOldest = at === changes.length - 1 && !isCreation
    const value = liveValue(change)
    const isWhole = hasWholeDiff && at === 0
    return {
      ...change,
      write: writes.find(({ version }) => version === change.shardVersion) ?? null,
      isOldest,
      diff: isOldest
        ? unmarked(value, isWhole)
        : diffOf(liveValue(changes[at + 1]), value, isWhole),
    }
  })
  const older = changes[PAGE_REVISIONS]
  const next = older === undefined ? null : positionOf(older)
  return { current, revisions, next, problem: 'problem' in history ? history.problem.detail : null }
}

/** Null if the change is a deletion, or there is none. */
export function liveValue(change: PastChange | null | undefined): Buffer | null {
  return change?.entry.version ? Buffer.from(change.entry.value) : null
}

export function positionOf({ entry, sub }: PastChange): Position {
  return { revision: entry.modRevision, sub }
}
