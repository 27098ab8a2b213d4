// The log command of backups. It marks a place in the log and changes no replicated state.

import { type ByteReader, type ByteWriter, DecodeError } from '../../base/bytes.ts'

const OPS = ['track', 'fence', 'release'] as const

export type BackupCommand = {
  readonly type: 'backup'
  readonly op: (typeof OPS)[number]
  /** For a `release`, the slot of the matching `fence`; otherwise 0. */
  readonly fenceSlot: number
}

export function writeBackupCommand(writer: ByteWriter, command: BackupCommand): ByteWriter {
  return writer.u8(OPS.indexOf(command.op)).uint(command.fenceSlot)
}

export function readBackupCommand(reader: ByteReader): BackupCommand {
  const op = OPS[reader.u8()]
  if (op === undefined) throw new DecodeError('backup command')
  return { type: 'backup', op, fenceSlot: reader.uint() }
}
