// A replica's side of the channels that fronts have opened to it (frames.ts). Their connections came
// with the peer token, and close when that is removed (../shared/network.ts).

import { FRONT_UNSENT_BYTES_MAX } from '../../base/limits.ts'
import type { BatchHead } from '../../client/keyspaces/link.ts'
import { refusal } from '../post/receiver.ts'
import { OPENED_STATUS, type StreamRequest } from '../shared/control.ts'
import type { Stream } from '../shared/stream.ts'
import {
  batchHeadForm,
  CHANNEL_HEADER,
  decodeFrontFrame,
  encodeFrontFrame,
  type Frame,
  laneOf,
  QUIET_LISTENER,
  type ResponseHead,
  responseHeadForm,
} from './frames.ts'

/** Must call `channel.respond` once, now or later. */
export type OnFrontBatch = (batch: Frame<BatchHead>, channel: ServedChannel) => void

export class ServedChannel {
  /** The front's IP address. */
  readonly from: string
  /** By lane. A front sends nothing before it has both. */
  readonly streams = new Map<Stream['lane'], Stream>()
  isOpen = true

  constructor(from: string) {
    this.from = from
  }

  /** Whether the front has read enough of the earlier responses on this one's lane. */
  hasRoomFor(body: Uint8Array): boolean {
    const socket = this.streams.get(laneOf(body))?.socket
    return !socket || socket.raw.writableLength + socket.addedBytes < FRONT_UNSENT_BYTES_MAX
  }

  /** A response without room closes the channel. The front then repeats its batches. */
  respond(number: number, head: ResponseHead, body: Uint8Array): void {
    const stream = this.streams.get(laneOf(body))
    if (stream === undefined || !this.hasRoomFor(body)) this.close()
    else stream.add(encodeFrontFrame(responseHeadForm, number, head, body))
  }

  close(): void {
    const streams = [...this.streams.values()]
    this.isOpen = false
    this.streams.clear()
    for (const stream of streams) stream.end()
  }
}

export class ServedChannels {
  private readonly onBatch: OnFrontBatch
  /** By the id that the front has drawn. */
  private readonly channels = new Map<string, ServedChannel>()

  constructor(onBatch: OnFrontBatch) {
    this.onBatch = onBatch
  }

  accept({ headers }: StreamRequest, stream: Stream, from: string | null): void {
    const id = headers[CHANNEL_HEADER] ?? ''
    if (id === '' || this.channels.get(id)?.streams.has(stream.lane))
      return stream.respond(refusal(400, 'a channel has an id, and one stream on each lane'))
    const channel = this.channels.getOrInsertComputed(id, () => new ServedChannel(from ?? ''))
    channel.streams.set(stream.lane, stream)
    stream.listen({
      ...QUIET_LISTENER,
      onFrame: frame => this.onBatch(decodeFrontFrame(batchHeadForm, frame), channel),
      onClosed: () => {
        this.channels.delete(id)
        channel.close()
      },
    })
    stream.respond({ status: OPENED_STATUS, headers: {}, body: '' })
  }

  close(): void {
    for (const channel of this.channels.values()) channel.close()
  }
}
