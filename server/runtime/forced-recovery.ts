// The node's side of `shardctl recover`: a majority of the group's disks is lost for good, and this
// replica is to continue with its own data (server/paxos/forced-recovery.ts). The route writes a
// marker file and ends the process. Recovery runs at the next start, so no state in memory can take
// part in it.

import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { anyText } from '../base/lenient-schema.ts'
import { REASON_LENGTH_MAX } from '../base/limits.ts'
import type { NodeStatus } from '../base/status.ts'
import { STORE_WAIT_MS } from '../http/acts/recorder.ts'
import type { Exchange, HttpResponse } from '../http/exchange.ts'
import { type Problem, problem } from '../http/gate/problem.ts'
import { jsonResponse, jsonWith, type Route } from '../http/route.ts'
import { RECOVERY_FILE } from '../node/identity.ts'
import type { RecoveryTicket } from '../paxos/forced-recovery.ts'
import { replaceDataFile } from '../storage/atomic-file.ts'
import { checkPinned } from '../storage/pinned-folder.ts'
import { callLeader, type ShardmasterTransport } from './discovery/shardmaster-calls.ts'
import { requestRecovery } from './recovery-request.ts'

/**
 * The marker file of a pending recovery is kept in the data directory until the replica wins an
 * election. Its first line is the formation (the id of the group's log). If the shardmasters
 * decided the recovery, four more lines hold the fields of their decision, the `RecoveryTicket`.
 */
export function isRecoveryPending(dir: string): boolean {
  return existsSync(join(dir, RECOVERY_FILE))
}

export function storedTicket(dir: string): RecoveryTicket | null {
  if (!isRecoveryPending(dir)) return null
  const [, formation, rules, prelude, command] = readFileSync(
    join(dir, RECOVERY_FILE),
    'utf8',
  ).split('\n')
  if (!formation || !prelude || !command) return null
  return {
    formation,
    rules: Number(rules),
    prelude: Buffer.from(prelude, 'base64'),
    command: Buffer.from(command, 'base64'),
  }
}

function writeMarkerFile(dir: string, formation: string, ticket: RecoveryTicket | null): void {
  const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64')
  const more =
    ticket === null
      ? []
      : [ticket.formation, ticket.rules, base64(ticket.prelude), base64(ticket.command)]
  replaceDataFile(dir, RECOVERY_FILE, `${[formation, ...more].join('\n')}\n`)
}

export function clearPendingRecovery(dir: string): void {
  checkPinned(dir)
  rmSync(join(dir, RECOVERY_FILE), { force: true })
}

export type RecoveryOptions = {
  /** The data directory; undefined with storage in memory. */
  readonly dir: string | undefined
  readonly status: () => NodeStatus
  /** The ids of the group's voters that this replica is connected to. */
  readonly reached: () => readonly number[]
  /** Opens a transport for one request. The caller closes it. */
  readonly openShardmasters: () => ShardmasterTransport
  /** Ends the process, which its supervisor then restarts. */
  readonly end: (why: string) => void
}

export function recoveryRoute(): Route<{ readonly recovery: RecoveryOptions }> {
  // A replica's requests run in turn: a second decision by the shardmasters would supersede the first.
  const latest = new WeakMap<RecoveryOptions, Promise<unknown>>()
  return {
    method: 'POST',
    path: '/v1/recover',
    role: 'admin',
    query: ['formation', 'dryRun', 'reason'],
    unreadBody: 'refused',
    doc: {
      operationId: 'recover',
      summary: 'Force recovery from this replica after its group has permanently lost its majority',
      description:
        'Writes that only the other replicas had are lost. `formation` comes from /v1/status ' +
        'and makes retries safe. A shardkv replica first has the shardmasters decide the recovery. ' +
        'The process then exits and recovers at its next start. With dryRun=true nothing is changed.',
      parameters: [
        { name: 'formation', in: 'query', required: true, schema: { type: 'string' } },
        { name: 'dryRun', in: 'query', schema: { type: 'string', enum: ['true', 'false'] } },
        { name: 'reason', in: 'query', schema: { type: 'string', maxLength: REASON_LENGTH_MAX } },
      ],
      responses: {
        200: {
          description: 'the process is exiting; with dryRun=true, it would',
          ...jsonWith({ formation: anyText }),
        },
        409: { description: 'a majority of the group is alive, or its formation has changed' },
        503: { description: 'no-leader: this replica cannot reach the shardmasters' },
      },
    },
    handle: (exchange, { recovery }) => {
      const response = Promise.resolve(latest.get(recovery)).then(() => recover(recovery, exchange))
      latest.set(
        recovery,
        response.catch(() => undefined),
      )
      return response
    },
  }
}

async function recover(
  options: RecoveryOptions,
  { query, grant }: Exchange,
): Promise<HttpResponse | Problem> {
  const { dir } = options
  const status = options.status()
  const formation = query.get('formation') ?? ''
  const dryRun = query.get('dryRun') ?? 'false'
  const reason = query.get('reason') ?? `recovered from ${status.gid}/${status.replica}`
  if (dryRun !== 'true' && dryRun !== 'false')
    return problem('bad-request', 'dryRun must be true or false')
  if (reason.length > REASON_LENGTH_MAX)
    return problem('bad-request', `reason: at most ${REASON_LENGTH_MAX} characters`)
  if (dir === undefined)
    return problem('conflict', 'it keeps its data in memory, which a recovery would empty')
  if (isRecoveryPending(dir) && formation === status.formation) return jsonResponse({ formation })
  const isDryRun = dryRun === 'true'
  const origin = { actor: grant?.name ?? '', reason, client: `recover-${randomUUID()}` }
  const request = { status, reached: options.reached(), formation, isDryRun, ...origin }
  const masters = options.openShardmasters()
  const decision = await requestRecovery(request, sent => callLeader(masters, sent)).finally(() =>
    masters.close(),
  )
  if (decision.type === 'refused') return problem('conflict', decision.detail)
  if (decision.type === 'unreachable') {
    if (decision.isDefinite) return problem('no-leader', UNREACHED, { outcome: 'not_applied' })
    return problem('no-leader', UNCONFIRMED, { outcome: 'unknown' })
  }
  if (!isDryRun) {
    writeMarkerFile(dir, formation, decision.ticket)
    setTimeout(options.end, RESPONSE_MS, 'restarting for forced recovery')
  }
  return jsonResponse({ formation })
}

const UNREACHED =
  "the survivor cannot reach the shardmasters' leader, so nothing was changed: it may be on the " +
  'minority side of a partition. If the shardmasters are lost too, recover them first'
const UNCONFIRMED =
  'the shardmasters may have decided the recovery, and did not respond: repeat the command'
/** Time for the response to be sent before the process exits. */
const RESPONSE_MS = STORE_WAIT_MS + 200
