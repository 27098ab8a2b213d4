// The smallest state machine that clerks can use: one shard, always served, with the real rules for
// writes and sessions. It puts one group's Paxos and replica under test without configurations.

import { assert } from '../../server/base/assert.ts'
import { type ByteReader, ByteWriter } from '../../server/base/bytes.ts'
import type { Voucher } from '../../server/base/contract.ts'
import type { Applied, GroupReply, Machine, MachineContext } from '../../server/base/machine.ts'
import { entriesOf, type Part, type PartAsked, partOf } from '../../server/base/part.ts'
import { prefixRange, type StoreReader, type StoreTransaction } from '../../server/base/store.ts'
import {
  readWriteRequest,
  type ShardkvRequest,
  writeWriteRequest,
} from '../../server/shardkv/kv/operation.ts'
import { runWrite } from '../../server/shardkv/kv/write.ts'
import { dataKey, decodeVersioned } from '../../server/shardkv/layout.ts'
import { OpenSessions } from '../../server/shardkv/sessions/open-sessions.ts'
import { ABSENT, decodeShard, encodeShard, type ShardState } from '../../server/shardkv/shard.ts'
import type { ShardkvReply } from '../../server/shardkv/wire/reply.ts'

type Context = MachineContext<ShardkvReply>

const STATE_KEY = 'state'
const SHARD = 0

export class RegisterMachine implements Machine<ShardkvRequest, ShardkvReply> {
  private state: ShardState = ABSENT
  private readonly sessions = new OpenSessions()
  readonly replicas: () => readonly number[] | null

  constructor(replicas: () => readonly number[] | null) {
    this.replicas = replicas
  }

  load(store: StoreReader): void {
    this.sessions.clear()
    const stored = store.get(STATE_KEY)
    this.state = stored === undefined ? { ...ABSENT, phase: 'serving' } : decodeShard(stored)
  }

  onRequest(id: number, request: ShardkvRequest, context: Context): void {
    assert(request.type === 'get' || request.type === 'write', 'a register is asked for one thing')
    const taken =
      request.type === 'get'
        ? context.read(id, request, 1, request.voucher)
        : context.propose(writeWriteRequest(new ByteWriter(), request).done(), id)
    if (taken === 'notLeader') context.reply(id, { type: 'notLeader', leader: context.leader })
    if (taken === 'overloaded') context.reply(id, { type: 'overloaded' })
  }

  withVoucher(request: ShardkvRequest, issue: () => Voucher | null): ShardkvRequest {
    const voucher = issue()
    return request.type === 'get' && voucher !== null ? { ...request, voucher } : request
  }

  read(request: unknown, context: Context): ShardkvReply {
    const key =
      typeof request === 'object' && request !== null && 'key' in request ? request.key : ''
    const stored = context.store.get(dataKey(SHARD, String(key)))
    const slot = 0
    if (stored === undefined) return { type: 'noSuchKey', slot }
    const { version, value } = decodeVersioned(stored)
    return { type: 'ok', version, value, slot }
  }

  apply(
    command: ByteReader,
    applied: Applied,
    transaction: StoreTransaction,
  ): ShardkvReply | GroupReply {
    const request = readWriteRequest(command)
    const { reply } = runWrite(request, this.state, {
      shard: SHARD,
      applied,
      transaction,
      sessions: this.sessions,
    })
    transaction.put(STATE_KEY, encodeShard(this.state))
    return reply
  }

  finish(transaction: StoreTransaction): void {
    this.sessions.write(transaction)
  }

  partOf(transaction: StoreTransaction, { turn }: PartAsked): Part {
    const { from, to } = prefixRange(dataKey(SHARD, ''))
    return partOf(entriesOf(transaction.cursor({ from, to })), turn)
  }

  onApplied(): void {}
  onMessage(): void {}
  onLeadership(): void {}
  onTick(): void {}

  wakeAt(): number {
    return Number.POSITIVE_INFINITY
  }

  urlOf(): null {
    return null
  }

  status(): Readonly<Record<string, unknown>> {
    return {}
  }
}
