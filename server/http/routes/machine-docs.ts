// The OpenAPI entries of machine-routes.ts.

import { union } from '../../base/schema.ts'
import { FLEET_HISTORY_DEFAULT, FLEET_HISTORY_MAX } from '../../shardmaster/fleet/limits.ts'
import { type MachineReport, SENT_ORDERS } from '../../shardmaster/fleet/report.ts'
import { actionResult } from '../../shardmaster/fleet/step.ts'
import { fleetView } from '../../shardmaster/fleet/view.ts'
import { jsonBody, type OperationDoc } from '../route.ts'

export const MACHINES_DOC: OperationDoc = {
  operationId: 'machines',
  summary: "The machines that run under agents, and the controller's work and history",
  parameters: [
    {
      name: 'history',
      in: 'query',
      description: 'how many history entries',
      schema: {
        type: 'integer',
        minimum: 0,
        maximum: FLEET_HISTORY_MAX,
        default: FLEET_HISTORY_DEFAULT,
      },
    },
    {
      name: 'stale',
      in: 'query',
      description: 'without a leader, respond with what this shardmaster has applied',
      schema: { type: 'boolean' },
    },
  ],
  responses: {
    200: {
      description:
        'the fleet; it has no machines in a cluster without agents. `barred`, if present, has the `name` and `host` of each machine that waits for `admit`',
      ...jsonBody(fleetView.json),
    },
  },
}

export function actionDoc(schema: object): OperationDoc {
  return {
    operationId: 'change-machines',
    summary:
      'Steer the controller and its balancer, drain, decommission or admit a machine, or add or grow a group',
    description: 'Safe to retry. `addGroup` needs a `gid`, which a preview chooses.',
    parameters: [
      {
        name: 'preview',
        in: 'query',
        description: 'only say what would happen',
        schema: { type: 'boolean' },
      },
    ],
    requestBody: {
      required: true,
      content: { 'application/json': { schema, example: { op: 'resume' } } },
    },
    responses: {
      200: {
        description: 'what happens, or would happen',
        ...jsonBody(actionResult.json),
      },
      404: { description: 'not-found: no machine has this name' },
      409: { description: 'conflict: no machine to spare, or the cluster version is too low' },
    },
  }
}

const REPORT: MachineReport = {
  ...{ name: 'example', host: '127.0.0.1', basePort: 4000, zone: '', isFilled: false },
  ...{ id: '0123456789abcdef', boot: '1', firstStart: null, record: null, retired: [] },
  ...{ replicas: [], services: [], freeBytes: 0, totalBytes: 0 },
  ...{ wallMs: 0, certificateEnd: 0, version: '0.4.0' },
}

export const REPORT_DOC: OperationDoc = {
  operationId: 'report-machine',
  summary: "Internal: an agent's report, sent with the peer token",
  description:
    'Before it admits an agent, the shardmaster connects to the address in the report, and ' +
    'checks that the same agent responds there.',
  requestBody: {
    required: true,
    content: { 'application/json': { schema: { type: 'object' }, example: REPORT } },
  },
  responses: { 200: { description: 'its orders', ...jsonBody(union('type', SENT_ORDERS).json) } },
}
