// Writes a body as fast as its client reads. What a socket cannot send at once stays in memory, and
// under TLS as a copy for each connection, so only one chunk is written ahead.

import type { Writable } from 'node:stream'
import type { Exchange, ExchangeShared } from '../exchange.ts'
import { Body, CHUNK_BYTES } from './body.ts'

type Shared = Pick<ExchangeShared, 'traffic' | 'responseTimeoutMs'>

/** Resolves when the body is written or the connection is closed. */
export async function sendBody(
  sink: Writable,
  content: string | Uint8Array | Body,
  shared: Shared,
  exchange?: Exchange,
): Promise<void> {
  const budget = shared.traffic.responses
  const startedAt = performance.now()
  if (typeof content === 'string' && content.length <= CHUNK_BYTES) {
    return sink.write(content) ? undefined : drained(sink, startedAt, shared, exchange)
  }
  const body = content instanceof Body ? content : new Body([bytesOf(content)])
  const turn = () => new Promise<void>(resolve => budget.chunks.run(resolve))
  budget.hold(body.pieces)
  try {
    await turn()
    for (const chunk of body.chunks()) {
      if (sink.destroyed || sink.writableEnded) return
      if (!sink.write(chunk)) await drained(sink, startedAt, shared, exchange)
      await turn()
    }
  } finally {
    budget.release(body.pieces.splice(0))
  }
}

function bytesOf(content: string | Uint8Array): Uint8Array {
  return typeof content === 'string' ? Buffer.from(content) : content
}

/** Waits for the client to read. Closes the connection if it does not, or the budget needs room. */
function drained(
  sink: Writable,
  startedAt: number,
  shared: Shared,
  exchange?: Exchange,
): Promise<void> {
  const { blocked } = shared.traffic.responses
  return new Promise(resolve => {
    const end = (): void => {
      clearTimeout(timer)
      blocked.delete(entry)
      sink.off('drain', end).off('close', end)
      resolve()
    }
    const close = (): void => {
      exchange?.note('unread')
      sink.destroy()
      end()
    }
    const timer = setTimeout(close, shared.responseTimeoutMs)
    const entry = { startedAt, blockedAt: performance.now(), close }
    blocked.add(entry)
    sink.on('drain', end).on('close', end)
  })
}
