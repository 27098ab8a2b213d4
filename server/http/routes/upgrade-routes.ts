// Routes to inspect and to finish an upgrade of the cluster version (shardmaster/upgrade.ts).
// Replicas are named `GROUP/REPLICA`, and the shardmasters are group 0.

import * as z from 'zod'
import type { Address } from '../../base/contract.ts'
import type { UpgradeState, UpgradeView } from '../../shardmaster/upgrade-view.ts'
import type { Exchange } from '../exchange.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { readBody, readJson } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { jsonOf, type Route } from '../route.ts'
import type { Execute } from './machine-routes.ts'

const replica = z.string().regex(/^(?:0|[1-9]\d{0,9})\/\d$/)

export const FINISH_SCHEMA = z.strictObject({ without: z.array(replica).optional() })

const VIEW = { description: 'the state of the upgrade', ...jsonOf('Upgrade') }

export function upgradeRoutes<Served>(execute: Execute<Served>): readonly Route<Served>[] {
  return [
    {
      method: 'GET',
      path: '/v1/upgrade',
      role: 'monitor',
      doc: {
        operationId: 'upgrade',
        summary: 'The cluster version, what each replica supports, and what blocks an upgrade',
        responses: { 200: VIEW },
      },
      handle: (exchange, entry) => execute(entry, exchange, { type: 'upgrade' }),
    },
    {
      method: 'POST',
      path: '/v1/upgrade/finish',
      role: 'admin',
      doc: {
        operationId: 'finish-upgrade',
        summary: 'Raise the cluster version now; older releases cannot open the data afterwards',
        description:
          'Responds once the upgrade has started; the groups follow within seconds, as the ' +
          'upgrade state shows. Replicas in `without` are treated as lost and not waited for. ' +
          'Safe to retry.',
        requestBody: { required: false, ...jsonOf('FinishUpgrade', { example: {} }) },
        responses: {
          200: VIEW,
          409: { description: 'conflict: a replica is unreachable, or runs an older release' },
        },
      },
      handle: async (exchange, entry) => {
        const body = await bodyOf(exchange)
        if (isProblem(body)) return body
        return execute(entry, exchange, {
          type: 'finishUpgrade',
          without: (body.without ?? []).map(addressOf),
        })
      },
    },
  ]
}

/** Reads the JSON body. An empty body stands for `{}`. */
function bodyOf(exchange: Exchange): Promise<z.output<typeof FINISH_SCHEMA> | Problem> {
  if (exchange.header('content-type') !== undefined) {
    return readJson(exchange, FINISH_SCHEMA, CHANGE_BYTES_MAX)
  }
  return readBody(exchange, CHANGE_BYTES_MAX, body => {
    if (body.length === 0) return {}
    return problem('unsupported-media-type', 'the body must be application/json')
  })
}

function addressOf(name: string): Address {
  const [gid, replica] = name.split('/').map(Number)
  return { gid: gid ?? 0, replica: replica ?? 0 }
}

export function upgradeJson(view: UpgradeView): UpgradeState {
  return { ...view, waitsFor: view.waitsFor.map(nameOf), without: view.without.map(nameOf) }
}

function nameOf({ gid, replica }: Address): string {
  return `${gid}/${replica}`
}
