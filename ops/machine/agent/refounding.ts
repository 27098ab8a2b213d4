// The agent's routes for `shardglass refound`. fleet/agent-refound.ts takes the decisions.

import * as z from 'zod'
import { GROUP_SERVERS_MAX } from '../../../server/base/limits.ts'
import { readJson } from '../../../server/http/gate/json.ts'
import { isProblem, problem } from '../../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../../server/http/route.ts'
import { shardmastersOf } from '../../../server/shardmaster/fleet/agent-plan.ts'
import {
  canRefound,
  objectionToRefounding,
  refoundedEntry,
  withRefounding,
} from '../../../server/shardmaster/fleet/agent-refound.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { Agent, AgentOptions } from './agent.ts'
import { FIRST_START_FILE } from './folder.ts'

export const REFOUNDING_PATH = '/v1/agent/shardmasters'
const BODY_BYTES_MAX = 16 * 1024
const CHANGED = 'its data folder has just been mounted, and it is about to start from that'

/** `restart`: also restart the processes whose flags this outdates. */
const ORDER = z.strictObject({
  shardmasters: FIRST_START_FILE.shape.shardmasters
    .max(GROUP_SERVERS_MAX)
    .refine(urls => urls.some(Boolean), 'must name a shardmaster'),
  restart: z.boolean(),
})

export const REFOUNDING_STATE = z.object({
  /** Base URLs by replica id, and the revision of the orders that name them. */
  shardmasters: z.array(z.string()),
  revision: z.int(),
  objection: z.string().nullable(),
  canFound: z.boolean(),
  /** It runs a shardmaster that was founded again, and is not rebuilt yet. */
  isFounder: z.boolean(),
  hasGroupData: z.boolean(),
  /** The shardmasters' leader has responded to its last report. */
  isHeard: z.boolean(),
  /** Absent before release 0.5.0. */
  zone: z.string().optional(),
})

export type RefoundingState = z.infer<typeof REFOUNDING_STATE>

export function refoundingRoutes({ file, machine, log }: AgentOptions, agent: Agent): Route[] {
  const describe = (): RefoundingState => {
    const [{ state }, { standing }] = [file, agent]
    return {
      shardmasters: [...shardmastersOf(state)],
      revision: state.assignment?.record.revision ?? 0,
      objection: file.isForeign ? CHANGED : objectionToRefounding(state, standing),
      canFound: canRefound(state),
      isFounder: refoundedEntry(state) !== undefined,
      hasGroupData: standing.directories.some(({ gid }) => gid !== 0),
      isHeard: standing.isHeard,
      zone: machine.zone,
    }
  }
  return [
    {
      method: 'GET',
      path: REFOUNDING_PATH,
      role: 'admin',
      doc: { summary: 'What the machine knows of the shardmasters' },
      handle: () => jsonResponse(describe()),
    },
    {
      method: 'PUT',
      path: REFOUNDING_PATH,
      role: 'admin',
      doc: { summary: 'Found the shardmasters again, or learn where they were founded' },
      handle: async exchange => {
        const order = await readJson(exchange, ORDER, BODY_BYTES_MAX)
        if (isProblem(order)) return order
        const { shardmasters } = order
        const { objection, canFound } = describe()
        if (objection !== null) return problem('conflict', objection)
        if (!canFound && shardmasters.includes(urlAt(machine, 0)))
          return problem('conflict', 'it is retired, or its first start is unfinished')
        file.state = withRefounding(file.state, machine, shardmasters)
        log('warn', 'the shardmasters are founded again', { shardmasters: shardmasters.join() })
        if (order.restart) agent.restartOutdated()
        return jsonResponse(describe())
      },
    },
  ]
}
