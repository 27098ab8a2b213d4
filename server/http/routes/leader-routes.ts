// Routes that move leadership away from a replica, for example before maintenance. The leader gives
// up its lease, and a follower starts an election at once. No acknowledged write is lost, and the
// gateway retries the requests in flight.

import { ELECTION_TIMEOUT_MAX_MS } from '../../base/limits.ts'
import { flag } from '../../base/schema.ts'
import type { NodeStatus } from '../../base/status.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { jsonOf, jsonResponse, jsonWith, type Route } from '../route.ts'

export type LeaderRoutesOptions = {
  readonly status: () => NodeStatus
  /** Transfers leadership to replica `to`, or by default to a follower of the leader's choice. */
  readonly handOver: (to?: number) => void
  /** A draining replica gives leadership away whenever it wins an election. 0 ends that. */
  readonly drain: (forMs: number) => void
}

export const DRAIN_MS_HEADER = 'shardglass-drain-ms'

const LAG_SLOTS_MAX = 1_000

/** Whether a follower, as its leader sees it, could take over without delay. */
export function canLead({ lagSlots, silentMicros }: NodeStatus['members'][number]): boolean {
  if (lagSlots === null || silentMicros === null) return false
  return lagSlots <= LAG_SLOTS_MAX && silentMicros <= ELECTION_TIMEOUT_MAX_MS * 1_000
}

export function leaderRoutes(): readonly Route<LeaderRoutesOptions>[] {
  return [
    {
      method: 'POST',
      path: '/v1/leader/step-down',
      role: 'admin',
      unreadBody: ['to'],
      doc: {
        operationId: 'stepDown',
        summary: 'Transfer leadership to another replica of the group',
        responses: {
          200: {
            description: 'The replica stepped down; returns the ballot it led with',
            ...jsonOf('SteppedDown'),
          },
          409: { description: 'This replica is not the leader; `leader` names the one that is' },
        },
      },
      handle: (_, { status, handOver }) => {
        const { role, leader, ballot, members } = status()
        if (role !== 'leader') return notLeader(leader)
        if (members.length < 2)
          return problem('conflict', 'there is no other replica to transfer leadership to')
        handOver()
        return jsonResponse({ ballot })
      },
    },
    transferRoute(),
    drainRoute(),
    undoDrainRoute(),
  ]
}

const BY_ADMIN = { method: 'POST', unreadBody: [], role: 'admin' } as const

function transferRoute(): Route<LeaderRoutesOptions> {
  return {
    ...BY_ADMIN,
    path: '/v1/leader/transfer',
    isForPeers: true,
    query: ['to'],
    doc: {
      operationId: 'transferLeadership',
      summary: 'Transfer leadership to one particular replica of the group',
      parameters: [
        { name: 'to', in: 'query', required: true, schema: { type: 'integer' }, example: '1' },
      ],
      responses: {
        200: { description: 'The replica stepped down', ...jsonOf('SteppedDown') },
        409: { description: 'This replica is not the leader, or the other cannot take over' },
      },
    },
    handle: ({ query }, { status, handOver }) => {
      const { role, leader, ballot, members } = status()
      const to = query.get('to') ?? ''
      if (!/^\d$/.test(to)) return problem('bad-request', 'to must be a replica id')
      if (role !== 'leader') return notLeader(leader)
      if (!members.some(member => member.replica === Number(to) && canLead(member))) {
        return problem('conflict', `replica ${to} is not a voting follower that is up to date`)
      }
      handOver(Number(to))
      return jsonResponse({ ballot })
    },
  }
}

const NEW_STATE = { 200: { description: 'the new state', ...jsonWith({ isDraining: flag }) } }

function drainRoute(): Route<LeaderRoutesOptions> {
  return {
    ...BY_ADMIN,
    path: '/v1/drain',
    doc: {
      operationId: 'drain',
      summary: 'Avoid leadership for a time, or until the next restart',
      parameters: [
        {
          name: 'Shardglass-Drain-Ms',
          in: 'header',
          description: 'when the drain ends by itself',
          schema: { type: 'integer', minimum: 1 },
        },
      ],
      responses: NEW_STATE,
    },
    handle: (exchange, { drain }) => {
      const period = exchange.header(DRAIN_MS_HEADER)
      if (period !== undefined && !/^[1-9]\d{0,14}$/.test(period))
        return problem('bad-request', 'Shardglass-Drain-Ms must be a whole number above 0')
      drain(period === undefined ? Number.POSITIVE_INFINITY : Number(period))
      return jsonResponse({ isDraining: true })
    },
  }
}

function undoDrainRoute(): Route<LeaderRoutesOptions> {
  return {
    ...BY_ADMIN,
    path: '/v1/drain/undo',
    doc: { operationId: 'undoDrain', summary: 'Accept leadership again', responses: NEW_STATE },
    handle: (_, { drain }) => {
      drain(0)
      return jsonResponse({ isDraining: false })
    },
  }
}

function notLeader(leader: number | null): Problem {
  return problem('conflict', 'this replica is not the leader', { members: { leader } })
}
