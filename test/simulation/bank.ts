// Accounts in several shards. Their sum is constant under any transfers, committed or aborted, and
// a client whose reads of all accounts validate must have seen that sum.

import type { Item } from '../../server/shardkv/kv/operation.ts'
import type { Random } from '../support/random.ts'
import type { Clerk, Ended } from './clerk.ts'
import { Violation, type World } from './world.ts'

const BEGIN = 100
export const ACCOUNTS = ['b/', 'd/', 'f/', 'h/', 'j/'] as const
export const SUM = BEGIN * ACCOUNTS.length
/** µs. */
const PAUSE_MAX = 300_000

type Account = { readonly key: string; readonly value: number; readonly version: number }

export class Bank {
  private readonly world: World
  private readonly random: Random
  private readonly clerk: Clerk
  /** Sums that were looked at. */
  audits = 0
  isOver = false
  private isWaiting = false

  constructor(world: World, random: Random, clerk: Clerk) {
    this.world = world
    this.random = random
    this.clerk = clerk
  }

  get isBusy(): boolean {
    return this.clerk.isBusy || this.isWaiting
  }

  /** Opens the accounts, which another one may have done; then goes on until it is over. */
  open(): void {
    this.isOver = false
    this.begin()
  }

  private begin(): void {
    if (this.isOver) return
    const items = ACCOUNTS.map(key => put(key, BEGIN, 0))
    this.change(items, ended => {
      if (ended?.type === 'ok' || ended?.type === 'checkFailed') this.next()
      else this.later(() => this.begin())
    })
  }

  private next(): void {
    if (this.isOver) return
    const drawn = this.random.next()
    const goOn = () => this.later(() => this.next())
    if (drawn < 0.5) return this.change(this.movement(), goOn)
    this.readAll([], accounts =>
      drawn < 0.75 ? this.exchange(accounts, goOn) : this.audit(accounts, goOn),
    )
  }

  private later(work: () => void): void {
    this.isWaiting = true
    this.world.after(this.random.skewed(0, PAUSE_MAX), () => {
      this.isWaiting = false
      work()
    })
  }

  /** Without looking at what is there. */
  private movement(): readonly Item[] {
    const [from = '', to = ''] = this.random.shuffled(ACCOUNTS)
    const amount = this.random.between(1, 20)
    return [add(from, -amount), add(to, amount)]
  }

  /** Two balances change places, if they are still as they were read. */
  private exchange(accounts: readonly Account[], done: () => void): void {
    const [one, other] = this.random.shuffled(accounts)
    if (one === undefined || other === undefined) return done()
    const items = [put(one.key, other.value, one.version), put(other.key, one.value, other.version)]
    this.change(items, done)
  }

  private audit(accounts: readonly Account[], done: () => void): void {
    const items = accounts.map(({ key, version }) => ({ ...put(key, 0, version), write: null }))
    this.change(items, ended => {
      if (ended?.type === 'ok') this.check(accounts)
      done()
    })
  }

  private check(accounts: readonly Account[]): void {
    this.audits += 1
    this.world.count('bank: looked at')
    const sum = accounts.reduce((total, { value }) => total + value, 0)
    if (sum === SUM) return
    const text = accounts
      .map(({ key, value, version }) => `${key} ${value} (${version})`)
      .join(', ')
    throw new Violation(`I14: accounts have ${SUM} together, and not ${sum}: ${text}`)
  }

  private readAll(known: readonly Account[], done: (accounts: readonly Account[]) => void): void {
    const key = ACCOUNTS[known.length]
    if (key === undefined) return done(known)
    this.clerk.run(key, { op: 'get' }, outcome => {
      if (this.isOver) return
      if (outcome?.type !== 'ok') return this.later(() => this.readAll(known, done))
      const account = { key, value: Number(outcome.value), version: outcome.version }
      this.readAll([...known, account], done)
    })
  }

  private change(items: readonly Item[], done: (ended: Ended | null) => void): void {
    const counted = (ended: Ended | null) => {
      this.world.count(`bank: ${ended?.type ?? 'unknown'}`)
      done(ended)
    }
    this.clerk.change(items, counted)
  }
}

function add(key: string, amount: number): Item {
  const write = { op: 'add', value: Buffer.from(String(amount)) } as const
  return { key, condition: { type: 'none' }, write }
}

/** Version 0: absent. */
function put(key: string, value: number, version: number): Item {
  const condition =
    version === 0 ? ({ type: 'ifAbsent' } as const) : ({ type: 'ifVersion', version } as const)
  return { key, condition, write: { op: 'put', value: Buffer.from(String(value)) } }
}
