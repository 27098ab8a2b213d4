// Raises the epoch after a group has continued with a replica whose directory was rolled back. The
// group has then lost acknowledged writes, and issues their versions and revisions again. A replica
// that held those writes reports the loss until it is recorded (runtime/disk/loss-reporter.ts). The
// epoch rises for all groups, since the shards may have moved since.
//
// Store: `r` + gid in decimal + `/` + the loss's id → an empty value. Never deleted, like the
// configuration that the loss has made.

import { assert } from '../../base/assert.ts'
import type { Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { type MessageOf, message, type ObjectOf, text, uint } from '../../base/schema.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { isSupersededBy } from '../../paxos/forced-recovery.ts'
import { encodeCommand } from '../command.ts'
import type { Config } from '../config/config.ts'
import { nextEpoch } from '../config/epoch.ts'
import { readIncarnation } from './incarnations.ts'

const lossId = text(100)

export const lossFields = {
  /** Names the first start of the rolled-back directory, so all witnesses report the same id. */
  id: lossId,
  /** The replica that was rolled back. */
  replica: uint,
  /** The id of the group's log that lost the writes. */
  formation: text(200),
}
export type Loss = ObjectOf<typeof lossFields>
export type GroupLoss = Loss & { readonly gid: number }

export const ROLLBACK_MESSAGES = {
  writesLost: message(lossFields, ['lossRecorded']),
  /** A configuration has raised the epoch above the lost writes. */
  lossRecorded: message({ id: lossId }),
}

declare module '../../base/contract.ts' {
  interface Messages {
    readonly rollback: MessageOf<typeof ROLLBACK_MESSAGES>
  }
}

/**
 * Confirms a loss that is recorded, or else proposes it if `mayChange` allows a new configuration.
 * The confirmation then responds to a repetition of the report.
 */
export function onWritesLost(
  from: Sender,
  { id, replica, formation }: Loss,
  mayChange: () => boolean,
  context: MachineContext<never>,
): void {
  const { gid } = from
  if (gid === 0 || !context.rules.current.recordsRollbacks) return
  const loss = { gid, id, replica, formation }
  if (isRecorded(context.store, loss))
    context.send([{ gid, replica: from.replica }], { type: 'lossRecorded', id })
  else if (context.isLeader && mayChange())
    context.propose(encodeCommand({ type: 'rollback', ...loss }), null)
}

/** Records the loss, and returns the configuration that raises the epoch; null if one has already. */
export function applyRollback(
  transaction: StoreTransaction,
  loss: GroupLoss,
  latest: Config,
  wallMs: number,
): Config | null {
  if (isRecorded(transaction, loss)) return null
  transaction.put(lossKey(loss), new Uint8Array())
  const { gid, replica } = loss
  const at = Math.max(latest.at, wallMs)
  const epoch = nextEpoch(latest.epoch ?? 0, at)
  assert(epoch > (latest.epoch ?? 0), 'a loss raises the epoch', gid)
  const reason = `replica ${gid}/${replica} ran on an old copy of its data: writes may be lost`
  const cause = { op: 'rollback', gid, actor: `group-${gid}`, reason } as const
  return { ...latest, num: latest.num + 1, at, epoch, cause }
}

/** A forced recovery that has replaced the log has raised the epoch above all of its writes. */
function isRecorded(store: StoreReader, loss: GroupLoss): boolean {
  if (isSupersededBy(loss.formation, readIncarnation(store, loss.gid).id)) return true
  return store.get(lossKey(loss)) !== undefined
}

function lossKey({ gid, id }: GroupLoss): string {
  return `r${gid}/${id}`
}
