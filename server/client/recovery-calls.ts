// The shardmasters' routes for lost data, as `ShardmasterClient.recovery`. All need the admin role.

import { type RebuildPlan, rebuildPlan } from '../shardmaster/rebuild/messages.ts'
import { CALL_OPTIONS, checkOptions, NO_OPTIONS } from './arguments.ts'
import { type ConfigView, decodeConfig, decodeOrNull } from './config-decode.ts'
import type { CallOptions } from './retry.ts'
import type { Call } from './token-calls.ts'

/** The shardmasters wait several seconds for the groups. */
const LONG_TIMEOUTS = { attemptMs: 10_000, timeoutMs: 30_000 }

export class RecoveryCalls {
  private readonly call: Call

  constructor(call: Call) {
    this.call = call
  }

  /** Reports what a rebuild would restore from the groups. Repeat the call until `isComplete`. */
  async planRebuild(options: CallOptions = NO_OPTIONS): Promise<RebuildPlan> {
    checkOptions(options, CALL_OPTIONS)
    const request = { method: 'GET', path: '/v1/rebuild', headers: {} } as const
    return this.call(request, options, value => decodeOrNull(rebuildPlan, value))
  }

  /** Rebuilds the shardmasters' state from the groups. `without`: the groups absent in the plan. */
  rebuild(
    without: readonly number[],
    reason = '',
    options: CallOptions = NO_OPTIONS,
  ): Promise<ConfigView> {
    return this.post('/v1/rebuild', { without, reason }, options)
  }

  /**
   * Lets the group continue with the data directories of this formation (a bootstrap of the group),
   * even if they are empty.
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
    const { timeoutMs = LONG_TIMEOUTS.timeoutMs } = options
    return this.call(request, { ...options, ...LONG_TIMEOUTS, timeoutMs }, decodeConfig)
  }
}
