// Turns the shardmasters' decision to recover a group into a ticket: the commands that the
// surviving replica logs when it restarts.

import { assert } from '../../base/assert.ts'
import { RULES } from '../../base/rules.ts'
import type { RecoveryTicket } from '../../paxos/forced-recovery.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { encodeCommand } from '../wire/command.ts'

export function ticketOf({ num, epoch = 0, cause }: Config): RecoveryTicket {
  assert(cause.op === 'recover', 'a ticket comes from the decision to recover')
  return {
    formation: cause.formation,
    rules: RULES.findIndex(({ recovers }) => recovers),
    prelude: encodeCommand({ type: 'recovery', step: { type: 'raise', epoch } }),
    command: encodeCommand({ type: 'recovery', step: { type: 'begin', config: num, epoch } }),
  }
}
