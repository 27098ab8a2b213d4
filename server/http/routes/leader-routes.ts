// Taking the leadership from a replica by hand, as before its machine is taken away. It gives its
// lease up to the others, the nearest of whom asks for votes at once; nothing that was answered is
// lost, and requests under way are repeated inside.

import type { NodeStatus } from '../../base/backend.ts'
import { problem } from '../gate/problem.ts'
import { jsonAnswer, jsonOf, type Route } from '../route.ts'

export type LeaderRoutesOptions = {
  readonly status: () => NodeStatus
  readonly handOver: () => void
}

export function leaderRoutes({ status, handOver }: LeaderRoutesOptions): readonly Route[] {
  return [
    {
      method: 'POST',
      path: '/v1/leader/step-down',
      role: 'admin',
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
      handle: () => {
        const { role, leader, ballot, members } = status()
        if (role !== 'leader') {
          return problem('conflict', 'this replica is not the leader', { members: { leader } })
        }
        if (members.length < 2)
          return problem('conflict', 'there is no other replica to transfer leadership to')
        handOver()
        return jsonAnswer({ ballot })
      },
    },
  ]
}
