// Which forwarded requests carry a voucher (paxos/voucher.ts), and its JSON and binary encodings.

import { type ByteReader, type ByteWriter, DecodeError } from '../../base/bytes.ts'
import type { Voucher } from '../../base/contract.ts'
import { object, optional, text, uint } from '../../base/schema.ts'
import type { ShardkvRequest } from '../kv/operation.ts'

const INCARNATION_LENGTH_MAX = 64

const member = { replica: uint, incarnation: text(INCARNATION_LENGTH_MAX) }

export const voucher = optional(
  object<Voucher>({
    voter: object<Voucher['voter']>(member),
    promised: object<Voucher['promised']>({ round: uint, ...member }),
  }),
)

/** Adds a voucher to a linearizable get, or to a batch of them. */
export function withVoucher(request: ShardkvRequest, issue: () => Voucher | null): ShardkvRequest {
  if (request.type !== 'get' && request.type !== 'gets') return request
  const isStale = request.type === 'get' && request.consistency === 'stale'
  const issued = isStale ? null : issue()
  return issued === null ? request : { ...request, voucher: issued }
}

export function writeVoucher(writer: ByteWriter, { voter, promised }: Voucher): void {
  writer.uint(voter.replica).byteString(voter.incarnation)
  writer.uint(promised.round).uint(promised.replica).byteString(promised.incarnation)
}

export function readVoucher(reader: ByteReader): Voucher {
  return {
    voter: { replica: reader.uint(), incarnation: readIncarnation(reader) },
    promised: {
      round: reader.uint(),
      replica: reader.uint(),
      incarnation: readIncarnation(reader),
    },
  }
}

function readIncarnation(reader: ByteReader): string {
  const incarnation = reader.byteString()
  if (incarnation.length > INCARNATION_LENGTH_MAX) throw new DecodeError('incarnation: too long')
  return incarnation
}
