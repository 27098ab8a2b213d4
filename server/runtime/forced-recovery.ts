// `shardctl recover`: the majority of a group's disks is lost for good, and this replica is to go on with what it has
// (server/paxos/forced-recovery.ts). It does so at its next start, for which it ends: so nothing of what it was takes part.

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeStatus } from '../base/backend.ts'
import { problem } from '../http/gate/problem.ts'
import { jsonAnswer, jsonWith, type Route } from '../http/route.ts'

/** In the data directory, until the replica leads. */
const FILE = 'goes-on-alone'

export function isToGoOnAlone(dir: string): boolean {
  return existsSync(join(dir, FILE))
}

export function hasGoneOn(dir: string): void {
  rmSync(join(dir, FILE), { force: true })
}

export type RecoveryOptions = {
  /** Data directory; undefined: it keeps nothing. */
  readonly dir: string | undefined
  readonly status: () => NodeStatus
  /** Replicas of its group that it reaches. */
  readonly reached: () => readonly number[]
  /** Ends the process; whoever keeps it up starts it again. */
  readonly end: (why: string) => void
}

export function recoveryRoute({ dir, status, reached, end }: RecoveryOptions): Route {
  return {
    method: 'POST',
    path: '/v1/recover',
    role: 'admin',
    query: ['formation'],
    doc: {
      operationId: 'recover',
      summary: 'Force recovery from this replica after its group has permanently lost its majority',
      description:
        'Writes that only the other replicas had are lost. `formation` comes from /v1/status ' +
        'and makes retries safe. The process exits and recovers at its next start.',
      parameters: [{ name: 'formation', in: 'query', required: true, schema: { type: 'string' } }],
      responses: {
        200: {
          description: 'the process is exiting',
          ...jsonWith({ formation: { type: 'string' } }),
        },
        409: { description: 'the group has a leader, or its formation has changed' },
      },
    },
    handle: ({ query }) => {
      const { formation, role, leader, leaderSilentMicros, rules, replica, members } = status()
      const isLed =
        role === 'leader' || (leader !== null && (leaderSilentMicros ?? 0) < SILENT_MICROS)
      if (query.get('formation') !== formation || dir === undefined) {
        return problem('conflict', 'the formation of its group has changed')
      }
      const there = new Set([replica, ...reached()])
      if (members.filter(member => there.has(member.replica)).length * 2 > members.length) {
        return problem('conflict', 'it reaches a majority of its group: nothing is lost')
      }
      if (isLed) return problem('conflict', 'its group has a leader: nothing is lost')
      if (rules.current === 0) {
        return problem(
          'conflict',
          'its group is at cluster version 0, which does not support membership changes',
        )
      }
      writeFileSync(join(dir, FILE), `${formation}\n`, { mode: 0o600, flush: true })
      setTimeout(end, ANSWER_MS, 'restarting for forced recovery')
      return jsonAnswer({ formation })
    },
  }
}

/** A leader that is only late is no reason. */
const SILENT_MICROS = 5_000_000
/** For the answer to leave. */
const ANSWER_MS = 200
