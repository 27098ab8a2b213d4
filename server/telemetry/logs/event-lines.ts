// Turns the core's events into log lines. The switches here and in the `*-lines.ts` files are
// exhaustive, so a new event does not compile until it has a line or is explicitly ignored.

import type { Event, Now } from '../../base/contract.ts'
import type { Log } from '../../process/log.ts'
import type { EventSink } from '../telemetry.ts'
import { compareLine, rulesLine, skippedBatchLine } from './compare-lines.ts'
import type { Line } from './line.ts'
import { MoveLines } from './move-lines.ts'
import { PaxosLines } from './paxos-lines.ts'
import { shardkvLine, shardmasterLine } from './shard-lines.ts'

export type EventLinesOptions = {
  readonly log: Log
  readonly gid: number
  readonly replica: number
  readonly incarnation: string
}

/** Creates the event sink that logs the core's events, for the driver's `onEvents`. */
export function eventLines(options: EventLinesOptions): EventSink {
  const { log, gid } = options
  const formatters: Formatters = { paxos: new PaxosLines(options), moves: new MoveLines(gid) }
  const write = (event: string, { level, text, fields }: Line): void => {
    log(level, text, { event, ...fields })
  }
  return (events, now) => {
    for (const event of events) {
      const line = lineOf(event, now, formatters)
      if (line !== null) write(event.type, line)
      // `configAdopted` follows the handoff events of its step, so all moves of the new
      // configuration are known by now.
      if (event.type === 'configAdopted') {
        for (const begun of formatters.moves.begun(event.isLeader)) write(event.type, begun)
      }
    }
  }
}

type Formatters = { readonly paxos: PaxosLines; readonly moves: MoveLines }

function lineOf(event: Event, now: Now, { paxos, moves }: Formatters): Line | null {
  switch (event.type) {
    case 'handoffPlanned':
    case 'handoffFrozen':
    case 'handoffAwaited':
    case 'handoffInstalled':
    case 'handoffReleased':
    case 'handoffCancelled':
      return moves.on(event, now.micros)
    case 'configHeard':
    case 'membersConfigLogged':
    case 'configAdopted':
    case 'configSettled':
    case 'handoffChunk':
    case 'handoffAcknowledged':
    case 'shardSwept':
    case 'copyDiffers':
    case 'shardsReconciled':
    case 'transactionResolved':
    case 'dataMissing':
    case 'shardCompared':
    case 'requestRepeated':
    case 'sessionsRetired':
    case 'keysExpired':
    case 'writesPaused':
    case 'atomicDecided':
    case 'atomicBegun':
    case 'atomicHeld':
    case 'atomicFinished':
    case 'keySampled':
    case 'keyConflicted':
    case 'lockWaited':
      return shardkvLine(event)
    case 'configDecided':
    case 'changeRefused':
    case 'tokenChanged':
    case 'fleetChanged':
    case 'historyMissing':
      return shardmasterLine(event)
    case 'statesCompared':
    case 'stateDiffers':
      return compareLine(event)
    case 'rulesChanged':
      return rulesLine(event)
    case 'batchSkipped':
      return skippedBatchLine(event)
    default:
      return paxos.of(event, now.micros)
  }
}
