// Sends a large response of a unary call in portions, for both transports. Each waits for its
// keyspace's turn and for the client, so a response that makes no progress can be told from a slow one.

import type { Rpc } from './method.ts'
import { closeIfStuck, countBytes, sizeOf, UNREAD_MS } from './rpcs.ts'
import type { Claim } from './shares/claim.ts'

export const PORTION_BYTES = 1024 * 1024

/** `write` calls `done` once the pieces have left, or never will. */
export type Writer = {
  readonly isOver: boolean
  write(pieces: readonly Uint8Array[], done: () => void): void
  /** Ends the call without a status, and drops what is unsent. */
  reset(): void
}

/** Counts a response until its call's claim is released. Its client is cut off if the claim is lost. */
export function claimUnsent(rpc: Rpc, claim: Claim, bytes: number, reset: () => void): void {
  claim.become('responses', bytes, () => {
    rpc.front.usage.onFailure(rpc, 'Response', 'unread')
    reset()
  })
  claim.dueAt = rpc.front.options.environment.nowMs() + UNREAD_MS
}

/** `heldBytes` is the memory behind the pieces. Returns whether all have left. */
export async function sendInPortions(
  { rpc, claim, writer }: { readonly rpc: Rpc; readonly claim: Claim; readonly writer: Writer },
  pieces: Iterable<Uint8Array>,
  heldBytes: number,
): Promise<boolean> {
  const { replies } = claim.share.lanes
  let isUnsent = false
  claimUnsent(rpc, claim, heldBytes, () => {
    writer.reset()
    closeIfStuck(rpc, () => isUnsent)
  })
  for (const portion of portionsOf(pieces)) {
    if (replies.isBusy) await replies.turn()
    if (writer.isOver || claim.isOver) return false
    replies.spend(1, 2 * sizeOf(portion))
    countBytes(rpc, 'bytesOut', sizeOf(portion))
    claim.dueAt = rpc.front.options.environment.nowMs() + UNREAD_MS
    isUnsent = true
    const { promise, resolve } = Promise.withResolvers<void>()
    writer.write(portion, () => {
      isUnsent = false
      resolve()
    })
    await Promise.race([promise, rpc.ended()])
  }
  return !writer.isOver
}

function* portionsOf(pieces: Iterable<Uint8Array>): Generator<readonly Uint8Array[]> {
  let portion: Uint8Array[] = []
  let bytes = 0
  for (const piece of pieces) {
    portion.push(piece)
    bytes += piece.length
    if (bytes < PORTION_BYTES) continue
    yield portion
    portion = []
    bytes = 0
  }
  if (portion.length > 0) yield portion
}
