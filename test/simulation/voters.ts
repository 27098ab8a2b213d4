// The voters of each slot of one group. A chosen membership change takes effect some slots later.

import { newMembersIn } from '../../server/paxos/batch.ts'
import type { Member } from '../../server/paxos/message.ts'
import type { AnyNode } from './node.ts'

/** `lives`: of replicas, each by its name. */
type Electorate = { readonly from: number; readonly lives: readonly string[] }

const NOBODY: Electorate = { from: 0, lives: [] }

export class Voters {
  /** Oldest first. */
  private readonly electorates: Electorate[] = []
  private readonly window: number

  constructor(window: number) {
    this.window = window
  }

  /** Slots in which a change was proposed and nothing is chosen yet. */
  private readonly open = new Set<number>()
  private chosen = 0

  /** Of the newest, which may hold only some slots later. */
  get lives(): readonly string[] {
    return this.electorates.at(-1)?.lives ?? []
  }

  /** Of those before the newest. */
  get formerLives(): readonly string[] {
    return this.electorates.at(-2)?.lives ?? []
  }

  /** The first slot of the newest. */
  get from(): number {
    return (this.electorates.at(-1) ?? NOBODY).from
  }

  /** The newest hold, and no others are on their way. */
  get isCalm(): boolean {
    return this.open.size === 0 && this.chosen + 1 >= this.from
  }

  onProposed(slot: number, value: Uint8Array): void {
    if (newMembersIn(value) !== null) this.open.add(slot)
  }

  begin(members: readonly Member[]): void {
    this.electorates.push({ from: 1, lives: members.map(nameOf) })
  }

  /** In some slot it has. */
  has(node: AnyNode): boolean {
    return this.electorates.some(({ lives }) => lives.includes(lifeOf(node)))
  }

  isQuorum(slot: number, given: ReadonlySet<string>): boolean {
    const { lives } = this.electorates.findLast(({ from }) => from <= slot) ?? NOBODY
    return lives.filter(life => given.has(life)).length * 2 > lives.length
  }

  onChosen(slot: number, value: Uint8Array): void {
    this.open.delete(slot)
    this.chosen = Math.max(this.chosen, slot)
    const next = newMembersIn(value)
    const last = this.electorates.at(-1) ?? NOBODY
    if (next === null || next.number !== this.electorates.length || last.from > slot) return
    this.electorates.push({ from: slot + this.window, lives: next.members.map(nameOf) })
  }
}

export function lifeOf({ address, incarnation }: AnyNode): string {
  return nameOf({ replica: address.replica, incarnation })
}

function nameOf({ replica, incarnation }: Member): string {
  return `${replica}/${incarnation}`
}
