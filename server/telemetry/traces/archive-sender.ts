// Sends batches of spans to the archive, as OTLP/HTTP in protobuf with the peer token. A batch is
// encoded directly from the node's records, in slices, so that requests are served in between.

import type { IncomingHttpHeaders } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ConnectionPool } from '../../client/connections.ts'
import type { PeerTokens } from '../../network/transport.ts'
import { postSpans } from '../otlp/otlp-post.ts'
import { AUDIT_STAMP_HEADER } from '../otlp/span-model.ts'
import { type Resource, resourceAttributes, SCOPE } from './resource.ts'
import { SpanEncoder } from './span-encoder.ts'
import type { Sender, Sent } from './span-export.ts'
import type { Queued } from './span-queue.ts'

/** The archive's base URL, or a function that gives the current one, and null while there is none. */
export type ArchiveUrl = string | (() => string | null)

export type ArchiveReceiver = {
  readonly type: 'archive'
  readonly url: ArchiveUrl
  readonly peerTokens: PeerTokens
}

/** Receives the archive's logical clock from each response (see ownership-reports.ts). */
export type OnStamp = (stamp: string) => void

const SEND_MS_MAX = 3_000
/** Shorter than the time after which the archive closes an idle connection. */
const KEEP_ALIVE_MS = 55_000
const NO_ARCHIVE: Sent = {
  type: 'away',
  reason: 'no machine runs the archive',
  isSilent: false,
  retryMs: null,
}

/** The spans that are encoded before yielding to the event loop, which takes about 0.3 ms. */
const SLICE_SPANS = 64

export function archiveSender(
  receiver: ArchiveReceiver,
  resource: Resource,
  onStamp?: OnStamp,
): Sender {
  const post = postTo(receiver, onStamp)
  const { version } = resource
  const encoder = new SpanEncoder({ resource: resourceAttributes(resource), scope: SCOPE, version })
  return batch => {
    let body: Promise<Uint8Array> | null = null
    return async () => {
      body ??= encoded(batch, encoder)
      return post(await body)
    }
  }
}

/** Encodes a batch in slices. Concatenated protobuf messages form one message with all fields. */
async function encoded(batch: readonly Queued[], encoder: SpanEncoder): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for (let from = 0; from < batch.length; from += SLICE_SPANS) {
    if (from > 0) await nextTurn()
    parts.push(encoder.encode(batch.slice(from, from + SLICE_SPANS)))
  }
  return Buffer.concat(parts)
}

function postTo(
  { url, peerTokens }: ArchiveReceiver,
  onStamp?: OnStamp,
): (body: Uint8Array) => Promise<Sent> {
  let last: { readonly base: string; readonly pool: ConnectionPool } | null = null
  const onHeaders = (headers: IncomingHttpHeaders): void => {
    const stamp = headers[AUDIT_STAMP_HEADER.toLowerCase()]
    if (typeof stamp === 'string') onStamp?.(stamp)
  }
  return body => {
    const base = typeof url === 'string' ? url : url()
    if (base === null) return Promise.resolve(NO_ARCHIVE)
    if (last?.base !== base) {
      last?.pool.close()
      last = { base, pool: new ConnectionPool(base, 1, { keepAliveMs: KEEP_ALIVE_MS }) }
    }
    const { agent } = last.pool
    const endpoint = `${base.replace(/\/+$/, '')}/v1/traces`
    const headers = {
      Authorization: `Bearer ${peerTokens()[0]}`,
      'Content-Type': 'application/x-protobuf',
    }
    return postSpans({ url: endpoint, agent, headers, body, onHeaders, timeoutMs: SEND_MS_MAX })
  }
}
