// Recovery of a group under agents of which no replica has data. The shardmasters start it on empty
// directories (fleet/refound-group.ts), and the loss is then accepted as in data-acceptance.ts.

import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { poll } from '../../../server/process/poll.ts'
import type { ActionResult } from '../../../server/shardmaster/fleet/step.ts'
import { isTransientRejection } from '../../../server/shardmaster/recovery/guard.ts'
import type { ClusterAccess } from './cluster-state.ts'
import { acceptanceProcedure, emptyLines, emptyOutcomes, leadersIn } from './data-acceptance.ts'
import type { Procedure, ProcedureResult, RunOptions } from './procedure.ts'
import type { RecoveryRefusal } from './recovery-preview.ts'
import { START_INSTEAD } from './recovery-text.ts'

const START_MS = 120_000

/** Returns the procedure, or null unless the group's seats name machines. */
export async function refoundingProcedure(
  access: ClusterAccess,
  gid: number,
): Promise<Procedure | RecoveryRefusal | null> {
  const latest = await access.shardmasters.query()
  if (latest.groups[gid] === undefined || latest.seats?.[gid] === undefined) return null
  const plan = await ask(access, gid, true)
  if (typeof plan === 'string') return { type: 'refused', detail: plan }
  const shards = emptyOutcomes(gid, latest.shards, await leadersIn(latest, access))
  return {
    type: 'procedure',
    title: `Let group ${gid} begin empty`,
    table: [],
    lines: [
      `No replica of group ${gid} is reachable with its data. If its disks exist, ${START_INSTEAD}`,
      ...[...plan.effects, ...plan.warnings].map(asSentence),
      ...emptyLines(shards),
      'Versions jump above all that were issued, and watchers get a reset.',
    ],
    json: { gid, isEmpty: true, shards, effects: plan.effects, warnings: plan.warnings },
    consequences: [plan.effects, shards],
    run: options => run(access, gid, options),
  }
}

async function run(
  access: ClusterAccess,
  gid: number,
  options: RunOptions,
): Promise<ProcedureResult> {
  const result = await ask(access, gid, false)
  if (typeof result === 'string') return { type: 'refused', detail: result }
  options.onDecided?.()
  for (const effect of result.effects) options.onProgress?.(effect)
  const acceptance = await poll(() => acceptanceProcedure(access, gid), Boolean, {
    timeoutMs: START_MS,
  })
  const accepted = acceptance?.type === 'procedure' ? await acceptance.run(options) : acceptance
  if (accepted !== null && accepted.type !== 'refused') return accepted
  const why = accepted?.detail ?? 'it has not elected a leader, see shardctl machine list'
  return {
    type: 'decided',
    lines: [`group ${gid} is not available yet: ${why}`, `Run shardctl recover ${gid} again.`],
  }
}

/** Resolves to the reason if the shardmasters refuse. */
function ask({ shardmasters }: ClusterAccess, gid: number, isPreview: boolean) {
  const once = (): Promise<ActionResult | string> =>
    shardmasters.changeMachines({ op: 'refoundGroup', gid }, { isPreview }).catch(error => {
      if (error instanceof ShardglassError && error.status === 409) return error.detail
      throw error
    })
  const isFinal = (result: ActionResult | string): boolean =>
    typeof result !== 'string' || !isTransientRejection(result)
  return poll(once, isFinal, { timeoutMs: 4 * GROUP_SILENT_MS, readsAfterTimeout: true })
}

function asSentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
}
