// The OpenAPI entries of machine-routes.ts.

import { BALANCER_STATES } from '../../shardmaster/balancer/settings.ts'
import { FLEET_HISTORY_DEFAULT, FLEET_HISTORY_MAX } from '../../shardmaster/fleet/limits.ts'
import { SERVICES } from '../../shardmaster/fleet/registry.ts'
import type { MachineReport } from '../../shardmaster/fleet/report.ts'
import { PURPOSES } from '../../shardmaster/fleet/step.ts'
import { jsonWith, type OperationDoc } from '../route.ts'

const typed = (type: string | readonly string[], description?: string) => ({
  type,
  ...(description && { description }),
})
const text = typed('string')
const integer = typed('integer')
const gid = typed(['integer', 'null'])
const listOf = (items: object, description?: string) => ({ ...typed('array', description), items })
const objectOf = (properties: object, optional: object = {}) => ({
  type: 'object',
  required: Object.keys(properties),
  properties: { ...properties, ...optional },
})

const MACHINE = objectOf({
  name: text,
  id: typed('string', 'random, and kept with its data; a new disk gets a new id'),
  host: text,
  basePort: integer,
  zone: text,
  state: { enum: ['active', 'decommissioning', 'retired'] },
  isFilled: typed('boolean', 'the controller moves replicas here to spread and even out'),
  successor: typed(['string', 'null'], 'the id of the machine that replaces it'),
  drainedUntil: typed('integer', 'ms since 1970; 0: not drained'),
  replicas: listOf(
    objectOf(
      {
        gid: integer,
        replica: integer,
        since: typed('integer', 'the revision of its assignment'),
        order: { enum: ['run', 'stop', 'delete'] },
        founders: typed(['array', 'null'], 'base URLs of a group that has not joined yet'),
      },
      { portIndex: typed('integer', 'for a gid above 99: its port is basePort + 100 + this') },
    ),
  ),
  services: listOf({ enum: SERVICES }),
  epoch: integer,
  revision: integer,
  silentMs: typed('integer', "since its last report, or since the leader's election"),
  last: typed(
    ['object', 'null'],
    'from its last report: replicas, services, freeBytes, totalBytes, keptDirectories, isApiPortClosed, unreadyMs, isOverridden, hasStaleCredentials, relayed, certificateEnd, version, clockOffsetMs',
  ),
})

const skew = typed('number', "a group's distance from an even share; 0 unless a move would help")
const BALANCER = {
  description: 'from cluster version 5 on',
  ...objectOf({
    isOn: typed('boolean'),
    holdMs: typed('integer', 'how long a shard stays after a move by hand'),
    state: { enum: BALANCER_STATES },
    reason: typed('string', 'what it does, or why it does nothing'),
    bytesSkew: skew,
    loadSkew: skew,
    reclaimableBytes: typed('integer', 'in the stores that are worth a defragmentation'),
  }),
}

export const MACHINES_DOC: OperationDoc = {
  operationId: 'machines',
  summary: "The machines that run under agents, and the controller's work and history",
  parameters: [
    {
      name: 'history',
      in: 'query',
      description: 'how many history entries',
      schema: {
        ...integer,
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
    {
      name: 'Shardglass-Group-Ids',
      in: 'header',
      description: 'list groups above 99 in `replicas` too, and not in `replicasAbove99`',
      schema: { enum: ['all'] },
    },
  ],
  responses: {
    200: {
      description:
        'the fleet; it has no machines in a cluster without agents. `barred`, if present, has the `name` and `host` of each machine that waits for `admit`',
      content: {
        'application/json': {
          schema: objectOf(
            {
              revision: integer,
              repairAfterMs: integer,
              pausedBy: typed(['string', 'null']),
              lastGid: typed('integer'),
              standstill: typed(['string', 'null'], 'why the controller moves nothing'),
              work: listOf(
                objectOf({
                  purpose: { enum: PURPOSES },
                  state: { enum: ['running', 'waiting', 'blocked'] },
                  gid,
                  reason: text,
                }),
                'empty while the controller is at rest',
              ),
              machines: listOf(MACHINE),
              applicants: listOf(
                objectOf({
                  name: text,
                  id: text,
                  state: { enum: ['waiting', 'refused'] },
                  reason: text,
                }),
                'agents that report, and get no orders',
              ),
              history: listOf(
                objectOf({
                  revision: integer,
                  slot: integer,
                  at: typed('integer', 'ms since 1970'),
                  op: text,
                  purpose: { enum: [...PURPOSES, null] },
                  actor: text,
                  reason: text,
                }),
                'newest first',
              ),
            },
            { barred: listOf(objectOf({ name: text, host: text })), balancer: BALANCER },
          ),
        },
      },
    },
  },
}

export function actionDoc(schema: object): OperationDoc {
  return {
    operationId: 'change-machines',
    summary:
      'Steer the controller and its balancer, drain, decommission or admit a machine, or add a group',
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
        ...jsonWith({ effects: listOf(text), warnings: listOf(text), gid }),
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

const ORDERS = {
  type: 'object',
  required: ['type'],
  properties: {
    type: { enum: ['assigned', 'waiting', 'refused'] },
    assignment: typed('object', "the machine's record, and the addresses of groups and services"),
    reason: typed('string', 'why the machine is waiting or refused'),
  },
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
  responses: {
    200: {
      description: 'its orders',
      content: { 'application/json': { schema: ORDERS } },
    },
  },
}
