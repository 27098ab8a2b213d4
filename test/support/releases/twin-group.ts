// One log that two builds apply, slot by slot: after each, their stores are the same bytes, and
// their answers say the same. Either leads, and writes what the log says next; the caller collects
// the messages.

import assert from 'node:assert/strict'
import { ByteReader, type ByteString } from '../../../server/base/bytes.ts'
import type { Address, Message, Now, Sender } from '../../../server/base/contract.ts'
import type { Machine, MachineContext } from '../../../server/base/machine.ts'
import { Pacer } from '../../../server/base/pacer.ts'
import type { Rules } from '../../../server/base/rules.ts'
import type { StoreEntry, StoreTransaction } from '../../../server/base/store.ts'
import type { MemoryStore } from '../../../server/storage/memory.ts'
import { fixedRules } from '../core/fixed-rules.ts'
import type { CoreBuild } from './core-build.ts'

const ALL = { from: '', to: '\xff' }

export type Sent = { readonly from: Address; readonly to: Address; readonly message: Message }

type Copy<Request, Reply> = {
  readonly build: CoreBuild
  readonly machine: Machine<Request, Reply>
  readonly store: MemoryStore
  readonly context: MachineContext<Reply>
  /** Keys that the last slot changed. */
  readonly touched: Set<ByteString>
}

export type TwinOptions<Request, Reply> = {
  readonly gid: number
  readonly rules: Rules
  readonly builds: readonly CoreBuild[]
  readonly make: (build: CoreBuild) => Machine<Request, Reply>
  readonly now: () => Now
  readonly send: (sent: Sent) => void
  /** Of each slot, before it is applied. */
  readonly onCommand: (command: Uint8Array, wallMs: number) => void
  /** After each slot, with the first build's reply and the keys that it wrote or deleted. */
  readonly onApplied?: (reply: Reply | null, touched: ReadonlySet<ByteString>) => void
}

export class TwinGroup<Request, Reply> {
  private readonly options: TwinOptions<Request, Reply>
  private readonly copies: Copy<Request, Reply>[]
  private readonly queue: Uint8Array[] = []
  private leading = 0
  private slot = 0

  constructor(options: TwinOptions<Request, Reply>) {
    this.options = options
    this.copies = options.builds.map((build, index) => this.newCopy(build, index, []))
    this.lead(0)
  }

  get leader(): Machine<Request, Reply> {
    return this.copy(this.leading).machine
  }

  get isIdle(): boolean {
    return this.queue.length === 0
  }

  /** That build writes the log from now on. */
  lead(index: number): void {
    this.leading = index
    for (const { machine, context } of this.copies) machine.onLeadership(context)
  }

  /** No build writes the log. */
  follow(): void {
    this.lead(-1)
  }

  /** A build goes on with what the other one has stored, as after an upgrade. */
  startOnStoreOfOther(index: number): void {
    const other = this.copy((index + 1) % this.copies.length)
    this.copies[index] = this.newCopy(this.copy(index).build, index, [...other.store.range(ALL)])
    const { machine, context } = this.copy(index)
    machine.onLeadership(context)
  }

  stored(key: ByteString): Uint8Array | undefined {
    return this.copy(0).store.get(key)
  }

  /** The whole store of the first build. */
  entries(): readonly (readonly [string, string | null])[] {
    return [...this.copy(0).store.range(ALL)].map(plain)
  }

  ask(request: Request): void {
    this.leader.onRequest(0, request, this.copy(this.leading).context)
  }

  /** Straight into the log, whatever the leader would say to it. */
  log(command: Uint8Array): void {
    this.queue.push(command)
  }

  receive({ from, message }: Sent): void {
    const sender: Sender = { ...from, incarnation: 'life' }
    this.leader.onMessage(sender, message, this.copy(this.leading).context)
  }

  tick(): void {
    const { machine, context } = this.copy(this.leading)
    if (machine.wakeAt() <= context.now.micros) machine.onTick(context)
  }

  /** Applies all that waits, and compares after each slot. */
  applyAll(): void {
    for (let command = this.queue.shift(); command !== undefined; command = this.queue.shift()) {
      this.slot += 1
      this.options.onCommand(command, this.options.now().wallMs)
      const log = command
      const replies = this.copies.map(copy => this.apply(copy, log))
      this.compareTouched(log)
      this.assertSame(replies, log, 'answers')
      this.options.onApplied?.(replies[0], this.copy(0).touched)
    }
    for (const { machine, context } of this.copies) machine.onApplied(context, this.slot)
  }

  compareWhole(): void {
    const [one, other] = this.copies.map(({ store }) => [...store.range(ALL)].map(plain))
    assert.deepEqual(one, other)
  }

  private copy(index: number): Copy<Request, Reply> {
    const copy = this.copies[index]
    assert.ok(copy)
    return copy
  }

  private newCopy(
    build: CoreBuild,
    index: number,
    entries: readonly StoreEntry[],
  ): Copy<Request, Reply> {
    const store = build.newStore()
    const replacement = store.beginReplacement()
    replacement.put(entries)
    replacement.commit()
    const machine = this.options.make(build)
    const touched = new Set<ByteString>()
    store.completeBy(transaction => machine.finish?.(watched(transaction, touched)))
    machine.load(store)
    return { build, machine, store, touched, context: this.contextOf(index, machine, store) }
  }

  private apply({ machine, store, touched, context }: Copy<Request, Reply>, command: Uint8Array) {
    const applied = {
      slot: this.slot,
      wallMs: this.options.now().wallMs,
      rules: this.options.rules,
    }
    touched.clear()
    let reply: Reply | null = null
    store.transact(transaction => {
      const seen = watched(transaction, touched)
      reply = machine.apply(new ByteReader(command), applied, seen, context)
    })
    for (const _ of store.range({ from: '', to: '' })) assert.fail('an empty range') // puts all in
    return reply
  }

  private compareTouched(command: Uint8Array): void {
    const keys = new Set(this.copies.flatMap(({ touched }) => [...touched]))
    for (const key of keys) {
      const values = this.copies.map(({ store }) => plainBytes(store.get(key)))
      this.assertSame(values, command, `bytes of ${JSON.stringify(key)}`)
    }
  }

  private assertSame(said: readonly unknown[], command: Uint8Array, what: string): void {
    const names = this.copies.map(({ build }) => build.name).join(' | ')
    const text = Buffer.from(command.subarray(0, 200)).toString('latin1')
    const place = `group ${this.options.gid}, slot ${this.slot}, ${what}, ${names}`
    try {
      assert.deepEqual(said[0], said.at(-1))
    } catch (cause) {
      throw new Error(`${place}: command ${JSON.stringify(text)}\n${cause}`, { cause })
    }
  }

  private contextOf(
    index: number,
    machine: Machine<Request, Reply>,
    store: MemoryStore,
  ): MachineContext<Reply> {
    const { options } = this
    const isLeader = () => this.leading === index
    const self = { gid: options.gid, replica: 0 }
    const context: MachineContext<Reply> = {
      get now() {
        return options.now()
      },
      get isLeader() {
        return isLeader()
      },
      ...{
        self,
        store,
        rules: fixedRules(options.rules),
        leader: 0,
        leaderSilentMicros: 0,
        life: null,
      },
      hasStraggler: false,
      pacer: new Pacer(),
      timeRequest: () => undefined,
      space: 'free',
      hasTightDisk: false,
      answerMicros: 0,
      propose: command => {
        if (!isLeader()) return 'notLeader'
        this.queue.push(command)
        return 'taken'
      },
      read: (_, request) => {
        machine.read(request, context)
        return 'taken'
      },
      reply: () => {},
      event: () => {},
      send: (addresses, message) => {
        for (const to of addresses) options.send({ from: self, to, message })
      },
    }
    return context
  }
}

/** Notes which keys are changed. */
function watched(transaction: StoreTransaction, touched: Set<ByteString>): StoreTransaction {
  return {
    ...transaction,
    put: (key, value) => {
      touched.add(key)
      transaction.put(key, value)
    },
    delete: key => {
      touched.add(key)
      transaction.delete(key)
    },
  }
}

function plain([key, value]: StoreEntry): readonly [string, string | null] {
  return [key, plainBytes(value)]
}

/** Fast to compare, and shown in full where they differ. */
function plainBytes(bytes: Uint8Array | undefined): string | null {
  return bytes === undefined ? null : Buffer.from(bytes).toString('latin1')
}
