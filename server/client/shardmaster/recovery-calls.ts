// The calls of `ShardmasterClient.recovery`, which repair a cluster after data was lost. All need
// the admin role.

import { type RebuildPlan, rebuildPlan } from '../../shardmaster/rebuild/messages.ts'
import { CALL_OPTIONS, checkOptions, NO_OPTIONS } from '../arguments.ts'
import type { CallOptions } from '../calls/retry.ts'
import { type ConfigView, decodeConfig, decodeOrNull } from './config-decode.ts'
import type { Call } from './token-calls.ts'

/** A longer timeout than usual, because the shardmasters wait several seconds for the groups. */
const LONG_TIMEOUT_MS = 30_000

export class RecoveryCalls {
  private readonly call: Call

  constructor(call: Call) {
    this.call = call
  }

  /**
   * Previews what `rebuild` would restore. Repeat the call until the plan's `isComplete` is true,
   * which means that the groups have had time to report.
   */
  async planRebuild(options: CallOptions = NO_OPTIONS): Promise<RebuildPlan> {
    checkOptions(options, CALL_OPTIONS)
    const request = { method: 'GET', path: '/v1/rebuild', headers: {} } as const
    return this.call(request, options, value => decodeOrNull(rebuildPlan, value))
  }

  /**
   * Rebuilds the shardmasters' lost state from the groups' reports. `without` lists the groups to
   * proceed without, and must include all that the plan names as `absent`.
   */
  rebuild(
    without: readonly number[],
    reason = '',
    options: CallOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.post('/v1/rebuild', { without, reason }, options)
  }

  /**
   * Makes the shardmasters accept a group's present data, even if it is empty, in place of the data
   * that was lost. `formation` is the id of the log in the group's present data directories.
   */
  acceptData(
    gid: number,
    formation: string,
    reason = '',
    options: CallOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.post('/v1/config/recover', { gid, formation, reason }, options)
  }

  private async post(path: string, body: object, options: CallOptions): Promise<ConfigView> {
    checkOptions(options, CALL_OPTIONS)
    const headers = { 'content-type': 'application/json', 'idempotency-key': crypto.randomUUID() }
    const request = { method: 'POST', path, headers, body: JSON.stringify(body) } as const
    const { timeoutMs = LONG_TIMEOUT_MS } = options
    return this.call(request, { ...options, timeoutMs, isLong: true }, decodeConfig)
  }
}
