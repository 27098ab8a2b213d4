// The real time and chance of keyspace clients.

import { randomBytes } from 'node:crypto'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Environment } from './keyspace-client.ts'

export const REAL_ENVIRONMENT: Environment = {
  nowMs: () => performance.now(),
  sleep: ms => (ms === 0 ? nextTurn() : sleep(ms)),
  idle: ms => sleep(ms, undefined, { ref: false }),
  randomId: () => Number(randomBytes(8).readBigUInt64BE() >> 11n) || 1,
}
