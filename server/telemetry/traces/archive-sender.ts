// Sends batches of spans to the archive, as OTLP/HTTP in protobuf with the peer token. A batch is
// encoded directly from the node's records, in slices, so that requests are served in between.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { PeerTokens } from '../../network/transport.ts'
import { ArchiveConnection, type ArchiveUrl, type OnStamp } from './archive-connection.ts'
import { type Author, resourceAttributes, SCOPE } from './resource.ts'
import { SpanEncoder } from './span-encoder.ts'
import type { Sender } from './span-export.ts'
import type { Queued } from './span-queue.ts'

export type ArchiveReceiver = {
  readonly type: 'archive'
  readonly url: ArchiveUrl
  readonly peerTokens: PeerTokens
}

/** The spans that are encoded before yielding to the event loop, which takes about 0.3 ms. */
const SLICE_SPANS = 64

export function archiveSender(
  receiver: ArchiveReceiver,
  resource: Author,
  onStamp?: OnStamp,
  connection: ArchiveConnection = new ArchiveConnection(receiver.url, receiver.peerTokens),
): Sender {
  const { version } = resource
  const encoder = new SpanEncoder({ resource: resourceAttributes(resource), scope: SCOPE, version })
  return batch => {
    let body: Promise<Uint8Array> | null = null
    return async () => {
      body ??= encoded(batch, encoder)
      return connection.send({ body: await body, spans: batch.length, onStamp })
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
