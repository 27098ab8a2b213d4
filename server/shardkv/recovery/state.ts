// What a group stores about forced recoveries. A group that has never seen one stores nothing.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import { countOrZero } from '../../base/lenient-schema.ts'
import { flag, object, type ValueOf } from '../../base/schema.ts'

export const recoveryState = object({
  /** The floor for key versions, which keeps lost writes' versions unused: shardmaster/config/epoch.ts. */
  epoch: countOrZero,
  /** The configuration that decided this group's last recovery; 0 if there was none. */
  config: countOrZero,
  /** A recovery has replaced this log by another. A fenced group serves and hands over nothing. */
  isFenced: flag,
})
export type RecoveryState = ValueOf<typeof recoveryState>

export const NEVER_RECOVERED: RecoveryState = { epoch: 0, config: 0, isFenced: false }

export function encodeRecovery({ epoch, config, isFenced }: RecoveryState): Uint8Array {
  return new ByteWriter().uint(epoch).uint(config).u8(Number(isFenced)).done()
}

export function decodeRecovery(bytes: Uint8Array | undefined): RecoveryState {
  if (bytes === undefined) return NEVER_RECOVERED
  const reader = new ByteReader(bytes)
  return { epoch: reader.uint(), config: reader.uint(), isFenced: reader.u8() === 1 }
}
