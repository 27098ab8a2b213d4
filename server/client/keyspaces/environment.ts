// The real time and chance of keyspace clients.

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Environment } from './keyspace-client.ts'

let turnEnd: Promise<void> | null = null

export const REAL_ENVIRONMENT: Environment = {
  nowMs: () => performance.now(),
  sleep: ms => (ms === 0 ? nextTurn() : sleep(ms)),
  idle: ms => sleep(ms, undefined, { ref: false }),
  randomId: () => Number(randomBytes(8).readBigUInt64BE() >> 11n) || 1,
}

/** All who wait for one turn go on in one tick, so the batches of all keyspaces share a write. */
function nextTurn(): Promise<void> {
  turnEnd ??= new Promise(resolve =>
    setImmediate(() => {
      turnEnd = null
      resolve()
    }),
  )
  return turnEnd
}
