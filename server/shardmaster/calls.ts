// Wire schemas of the requests that one shardmaster forwards to another, and of their replies.

import { CLIENT_ID_LENGTH_MAX, GROUPS_MAX, HISTORY_MAX } from '../base/limits.ts'
import {
  type CallSchema,
  flag,
  integer,
  list,
  nullable,
  object,
  oneOf,
  optional,
  text,
  uint,
  union,
  variant,
} from '../base/schema.ts'
import type { RequestId } from '../replica/session.ts'
import { LABEL_LENGTH_MAX, LABEL_PATTERN } from '../replica/session-label.ts'
import { config, gid, pendingHandoffs, servers, words } from './config/schema.ts'
import { NO_GROWTH_YET, NO_SCHEDULE_YET } from './fleet/limits.ts'
import { machineReport, orders, verification } from './fleet/report.ts'
import { actionResult, fleetAction, isBackupAction } from './fleet/step.ts'
import { fleetView } from './fleet/view.ts'
import { backupExtent, JOB_NAME_CHARS_MAX } from './last-backup.ts'
import { addresses } from './message.ts'
import { change, plan, type ShardmasterReply, type ShardmasterRequest } from './operation.ts'
import { rebuildPlan } from './rebuild/messages.ts'
import { tokenAction } from './tokens.ts'
import { upgradeView } from './upgrade-view.ts'

export const client = text(CLIENT_ID_LENGTH_MAX, /^[A-Za-z0-9._-]+$/)
export const number = integer(1, Number.MAX_SAFE_INTEGER)
export const label = optional(text(LABEL_LENGTH_MAX, new RegExp(`^${LABEL_PATTERN}$`)))
export const session = object<RequestId>({ client, number, acked: uint, label })
export const leader = nullable(uint)

export const shardmasterCalls: CallSchema<ShardmasterRequest, ShardmasterReply> = {
  // Reject a request locally if the leader is of an older release, which would not respond.
  refusalAt: (version, request) => {
    if (version >= 7 || request.type !== 'fleetAction') return null
    const isGrowth = request.action.op === 'grow'
    if (!isGrowth && !isBackupAction(request.action)) return null
    const detail = isGrowth ? NO_GROWTH_YET : NO_SCHEDULE_YET
    return { type: 'refused', kind: 'conflict', detail, latest: 0 }
  },
  request: union<ShardmasterRequest, 'type'>('type', {
    change: variant({ change, actor: words, reason: words, ifConfig: nullable(uint), session }),
    plan: variant({ change }),
    balance: variant({ by: oneOf('load', 'bytes') }),
    query: variant({ num: integer(-1, Number.MAX_SAFE_INTEGER) }),
    history: variant({ limit: uint }),
    watch: variant({ after: uint }),
    tokens: variant({ action: nullable(tokenAction) }),
    handoffs: variant({}),
    planRebuild: variant({}),
    rebuild: variant({ without: list(gid, GROUPS_MAX), servers, actor: words, reason: words }),
    backupMade: variant({ alertAfterMs: uint }),
    backupJob: variant({
      job: text(JOB_NAME_CHARS_MAX),
      alertAfterMs: nullable(uint),
      extent: optional(backupExtent),
      isHousekeepingFailing: optional(flag),
    }),
    machineReport: variant({ report: machineReport, verification: nullable(verification) }),
    fleet: variant({ historyLimit: uint, isStale: optional(flag) }),
    fleetAction: variant({ action: fleetAction, actor: words, isPreview: flag }),
    upgrade: variant({}),
    finishUpgrade: variant({ without: addresses }),
  }),
  reply: union<ShardmasterReply, 'type'>('type', {
    config: variant({ config, isNew: flag }),
    history: variant({ configs: list(config, HISTORY_MAX) }),
    plan: variant({ plan }),
    backupRecorded: variant({ at: uint }),
    rebuildPlan: variant({ plan: rebuildPlan }),
    handoffs: variant({ handoffs: pendingHandoffs }),
    tokens: variant({ revision: uint }),
    upgrade: variant({ upgrade: upgradeView }),
    orders: variant({ orders }),
    fleet: variant({ view: fleetView }),
    actionResult: variant({ result: actionResult }),
    refused: variant({
      kind: oneOf('unknown-group', 'conflict', 'bad-request'),
      detail: words,
      latest: uint,
    }),
    conditionFailed: variant({ latest: uint }),
    requestMismatch: variant({}),
    sessionExpired: variant({}),
    notLeader: variant({ leader }),
    overloaded: variant({}),
    unknown: variant({}),
  }),
}
